//go:build heavy

package read_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conn"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/transport"
)

// FuzzRequest: whatever a peer sends as a request is refused or answered, by a node that is alone.
func FuzzRequest(f *testing.F) {
	for name, b := range goldenLines(f) {
		if x, ok := strings.CutSuffix(name, ", head"); ok {
			f.Add(b, goldenLines(f)[x+", body"])
			f.Add(b[:len(b)/2], goldenLines(f)[x+", body"])
		}
	}
	n := testnode.Bare(nil)
	// so that no request comes from a later view, which is waited for
	n.State.Routes.Store(&routing.Routes{Version: math.MaxUint64})
	f.Fuzz(func(t *testing.T, head, body []byte) {
		var answer transport.Frame
		var err error
		read.Frugal(t, len(head)+len(body),
			func() { answer, err = n.Peers.Answer(t.Context(), frame(head, body)) })
		if err != nil {
			if !errors.Is(err, codec.ErrMalformed) {
				t.Fatalf("an error of no type: %v", err)
			}
			return
		}
		if len(answer.Head) != 8 {
			t.Fatalf("the answer's head has %d bytes", len(answer.Head))
		}
		d := codec.Decoder{B: answer.Body}
		if d.Bool() {
			return
		}
		if err := wire.ReadError(&d); errors.Is(err, codec.ErrMalformed) {
			t.Fatalf("the answer does not decode: %v", err)
		}
	})
}

// goldenExchange is a request of a node that knows who serves, and what it learns.
type goldenExchange struct {
	name string
	ask  func(context.Context, *testnode.Node) (string, error)
	want string // the sentinels by number, if it is an error
}

func goldenGet(
	key string, o request.ReadOptions,
) func(context.Context, *testnode.Node) (string, error) {
	return func(ctx context.Context, n *testnode.Node) (string, error) {
		it, err := read.ForwardGet(n.Reads, ctx, cluster.KeySlot([]byte(key)), []byte(key), o)
		return goldenItem(it), err
	}
}

func goldenItem(it request.Item) string {
	return fmt.Sprintf("%s = %q, version %d %d, until %d; ", it.Key, it.Value, it.Version.Epoch(),
		it.Version.LSN(), it.ExpiresAt)
}

func goldenWrite(ops ...request.Op) func(context.Context, *testnode.Node) (string, error) {
	return func(ctx context.Context, n *testnode.Node) (string, error) {
		for i := range ops {
			ops[i].Slot = cluster.KeySlot(ops[i].Key)
		}
		v, err := n.Writes.Write(ctx, ops, request.WriteOptions{Local: true}) // it needs no try
		return fmt.Sprintf("version %d %d", v.Epoch(), v.LSN()), err
	}
}

func goldenScan(ctx context.Context, n *testnode.Node) (string, error) {
	p, err := read.ForwardScan(ctx, n.Reads, []byte("{g}"), 10)
	var out strings.Builder
	for _, it := range p.Items {
		out.WriteString(goldenItem(it))
	}
	return out.String() + fmt.Sprintf("next %d, after %q", p.Next, p.After), err
}

// goldenExchanges are in the order in which they are answered.
func goldenExchanges() []goldenExchange {
	const until = 1 << 60 // not in the life of this test
	key, other := []byte("{g}key"), []byte("{g}other")
	none := request.Op{Key: key, Value: []byte("w"), Cond: request.CondAbsent}
	return []goldenExchange{
		{"write", goldenWrite(request.Op{Key: key, Value: []byte("value"), ExpiresAt: until},
			request.Op{Key: other, Value: []byte{}}), "version 1 1"},
		{"write that conflicts", goldenWrite(none),
			`1, "{g}key" is at ` + cluster.NewVersion(cluster.GroupID{}, 1, 1).String()},
		{"get", goldenGet("{g}key", request.ReadOptions{Linearizable: true}),
			`{g}key = "value", version 1 1, until 1152921504606846976; `},
		{"get of nothing", goldenGet("{g}nothing", request.ReadOptions{}), "0"},
		{"scan", goldenScan,
			`{g}key = "value", version 1 1, until 1152921504606846976; ` +
				`{g}other = "", version 1 1, until 0; next 7234, after ""`},
	}
}

// steady takes out of an answer what is random, and what is for people.
func steady(t *testing.T, n *testnode.Node, b []byte) []byte {
	t.Helper()
	group := n.Config.Engine.Base().History.Group
	b = bytes.ReplaceAll(b, group[:], make([]byte, len(group)))
	d := codec.Decoder{B: b}
	if d.Bool() {
		return b
	}
	err := wire.ReadError(&d)
	if d.Err != nil {
		t.Fatalf("%x: %v", b, d.Err)
	}
	return append(testnode.Encoded(func(e *codec.Encoder) {
		e.Bool(false)
		wire.PutError(e, worded{err})
	}), d.B...)
}

// goldenRequests has requests recorded that one node sends and another answers.
func goldenRequests(t *testing.T, line func(string, []byte)) {
	server := goldenServer(t)
	defer server.Close()
	for _, x := range goldenExchanges() {
		var asked, answered transport.Frame
		_, _ = goldenAsk(t, x, func(f transport.Frame) transport.Frame {
			asked = f
			got, err := server.Peers.Answer(t.Context(), f)
			if err != nil {
				t.Errorf("%s: %v", x.name, err)
			}
			answered = frame(got.Head, steady(t, server, got.Body))
			return answered
		})
		line(x.name+", head", asked.Head)
		line(x.name+", body", asked.Body)
		line(x.name+", answer's head", answered.Head)
		line(x.name+", answer", answered.Body)
	}
}

// goldenAsk sends the request of one exchange from a node of its own. answer is what the other side
// makes of it.
func goldenAsk(
	t *testing.T, x goldenExchange, answer func(transport.Frame) transport.Frame,
) (string, error) {
	t.Helper()
	// in the head, to the nanosecond: time stands still here
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	network := transport.NewNetwork()
	from, to := network.Node("n1"), network.Node("n2")
	defer from.Close()
	defer to.Close()
	to.Handle(wire.ProtoRequest, func(s transport.Stream) {
		f, err := s.Recv(ctx)
		if err == nil && f.Head[0] == conn.ReceiptKind { // each stream begins with one, sooner or later
			f, err = s.Recv(ctx)
		}
		if err == nil {
			// The record is from before IDs began with the sender's level.
			level := f.Head[len(f.Head)-1]
			f.Head[len(f.Head)-1] = 0
			a := answer(f)
			err = s.Send(ctx, frame(append(a.Head[:7:7], level), a.Body))
		}
		if err != nil {
			t.Error(err)
		}
		<-ctx.Done()
	})
	n := testnode.Bare(nil)
	n.Config.Transport, n.Config.ConnectTimeout = from, time.Second
	r := &routing.Routes{Version: 7, Targets: []routing.Target{{Node: "n2", Addr: to.Addr()}}}
	for i := range r.Owner {
		r.Owner[i] = 1
	}
	n.State.Routes.Store(r)
	got, err := x.ask(ctx, n)
	n.Peers.Close()
	cancel()
	n.Tasks.Cancel()
	n.Tasks.Wait()
	return got, err
}

// goldenServer is a node that serves every slot.
func goldenServer(t *testing.T) *testnode.Node {
	t.Helper()
	coordinator := cluster.NewMemory()
	n := testnode.Open(t, config.Config{
		ID: "n2", Engine: memory.New(memory.Options{}), Store: cluster.StoreID{2}, Incarnation: 2,
		Coordinator: coordinator,
		Clock:       clock.New(), Standalone: true, LogBytes: 1 << 20,
		Timing: config.Timing{OpenTimeout: time.Second, ConnectTimeout: time.Second,
			RetryMin: time.Second,
			RetryMax: time.Second, ProposeTimeout: time.Second},
	})
	context.AfterFunc(n.Tasks.Context(), func() { coordinator.Close() })
	if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	// The record says that the view was at 7.
	r := *n.State.Routes.Load()
	r.Version = 7
	n.State.Routes.Store(&r)
	return n
}

// TestGoldenRequests: a request that was recorded is answered as it was, and so is the answer read:
// each side is held against the record alone.
func TestGoldenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		was := goldenLines(t)
		server := goldenServer(t)
		defer server.Close()
		for _, x := range goldenExchanges() {
			f, err := server.Peers.Answer(t.Context(),
				frame(was[x.name+", head"], was[x.name+", body"]))
			if err != nil || !bytes.Equal(f.Head, was[x.name+", answer's head"]) ||
				!bytes.Equal(steady(t, server, f.Body), was[x.name+", answer"]) {
				t.Errorf("%s is answered %x, %x, %v", x.name, f.Head, f.Body, err)
			}
			got, err := goldenAsk(t, x, func(transport.Frame) transport.Frame {
				return frame(was[x.name+", answer's head"], was[x.name+", answer"])
			})
			if err != nil {
				got = matches(err)
			}
			if got != x.want {
				t.Errorf("the answer to a %s is read as %s, want %s (%v)", x.name, got, x.want, err)
			}
		}
	})
}

// A forwarded write has short operations and a try.
func TestGoldenTry(t *testing.T) {
	const want = "01" + "400000016b017600" + // one operation
		"80" + "0700000000000000" + "0201" + "01000000000000000000000000000000" + "0405" + "00"
	ops := []request.Op{{Key: []byte("k"), Value: []byte("v"), Old: []byte{}}}
	sent := &request.Try{ID: record.WriteID{Sender: 7, Number: 2}, Number: 3,
		After: cluster.NewVersion(cluster.GroupID{1}, 4, 5)}
	b := testnode.Encoded(func(e *codec.Encoder) {
		request.PutShortOps(e, ops, true)
		request.PutTry(e, sent)
	})
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("it is written as %s, want %s", got, want)
	}
	d, o := codec.Decoder{B: b}, request.WriteOptions{Hops: 1}
	got := request.ReadOps(&d)
	request.ReadTry(&d, new(request.Try), &o)
	if d.End() != nil || !reflect.DeepEqual(got, ops) || !reflect.DeepEqual(o.Try, sent) {
		t.Errorf("it is read as %+v, %+v, %v", got, o.Try, d.End())
	}
}

// TestGoldenRequestsAreSentAsTheyWere checks the bytes that one node sends and another answers.
func TestGoldenRequestsAreSentAsTheyWere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		was := goldenLines(t)
		goldenRequests(t, func(name string, b []byte) {
			if want, ok := was[name]; !ok || !bytes.Equal(b, want) {
				t.Errorf("%s: %x, want %x", name, b, want)
			}
		})
	})
}

// goldenFile ends with forwarded requests and their answers. Package node checks the rest.
const goldenFile = "../testdata/wire1.txt"

// goldenLines reads the file.
func goldenLines(t testing.TB) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	lines := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		name, code, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if lines[name], err = hex.DecodeString(code); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	return lines
}

// worded is an error with a fixed text. The text of an error is no part of the protocol.
type worded struct{ error }

func (w worded) Error() string { return "text" }
func (w worded) Unwrap() error { return w.error }

// matches is all that a program can tell of an error.
func matches(err error) string {
	var out []string
	for i, s := range wire.Sentinels {
		if errors.Is(err, s) {
			out = append(out, fmt.Sprint(i))
		}
	}
	var moved *kverr.MovedError
	if errors.As(err, &moved) {
		out = append(out, fmt.Sprintf("%d to %s at %s", moved.Slot, moved.NodeID, moved.Addr))
	}
	var conflict *kverr.ConflictError
	if errors.As(err, &conflict) {
		out = append(out, fmt.Sprintf("%q is at %v", conflict.Key, conflict.Current))
	}
	return strings.Join(out, ", ")
}
