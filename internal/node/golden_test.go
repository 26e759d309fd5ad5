//go:build heavy

package node

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/transport"
)

var update = flag.Bool("update", false, "write the golden file of the present protocols")

// goldenFile holds what nodes of this version say to each other: names, and bytes in hexadecimal. A
// change of a message needs a new version of the protocol and a file beside this one: clusters run
// two releases at once.
const goldenFile = "testdata/wire1.txt"

// goldenErrors is how many of remoteSamples nodes of every feature level exchange.
const goldenErrors = 61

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

// TestGolden: messages are written as they were, and what was written is read as what it meant.
func TestGolden(t *testing.T) {
	var now bytes.Buffer
	line := func(name string, b []byte) { fmt.Fprintf(&now, "%s: %x\n", name, b) }
	for _, p := range []transport.Protocol{wire.ProtoReplicate, wire.ProtoCheckpoint,
		wire.ProtoRequest} {
		line("protocol "+string(p), []byte(p))
	}
	messages := append(testMessages(), otherKinds()...)
	for _, m := range messages {
		line(m.name, m.bytes)
	}
	line("log entry", goldenEntry(t))
	samples := remoteSamples()[:goldenErrors]
	for i, err := range samples {
		line(fmt.Sprintf("error %d", i),
			encoded(func(e *codec.Encoder) { wire.PutError(e, worded{err}) }))
	}
	// Forwarded requests come last in the file. Package read checks them.
	if old, err := os.ReadFile(goldenFile); err == nil {
		now.Write(old[bytes.Index(old, []byte("\nwrite, head: "))+1:])
	}

	if *update {
		if err := os.WriteFile(goldenFile, now.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(now.Bytes(), want) {
		t.Errorf("what is said has changed:\n%swant:\n%s", now.Bytes(), want)
	}
	was := goldenLines(t)
	for _, m := range messages {
		if got, err := m.decode(was[m.name]); err != nil || !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s is read as %+v, %v; want %+v", m.name, got, err, m.value)
		}
	}
	lsn, recs, n, err := logentry.Decode(was["log entry"], nil)
	if err != nil || lsn != 43 || n != len(was["log entry"]) ||
		!reflect.DeepEqual(recs, goldenRecords(43)) {
		t.Errorf("the log entry is read as %d, %+v, %v", lsn, recs, err)
	}
	for i, want := range samples {
		d := codec.Decoder{B: was[fmt.Sprintf("error %d", i)]}
		if got := wire.ReadError(&d); matches(got) != matches(want) || d.End() != nil {
			t.Errorf("error %d is read as %s, want %s", i, matches(got), matches(want))
		}
	}
}

// worded is an error with a text that never changes: what an error says is for people, and no part
// of the protocol.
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

// otherKinds are the messages that look like another, but for the first byte.
func otherKinds() []message {
	b := wire.Beat{Stamp: testStamp, End: 51, Commit: 50}
	k := wire.Ack{Stamp: testStamp, Probe: 6}
	kind := func(want wire.Kind, decode func([]byte) (any, error)) func([]byte) (any, error) {
		return func(b []byte) (any, error) {
			if len(b) == 0 || wire.Kind(b[0]) != want {
				return nil, errors.New("another kind")
			}
			return decode(b)
		}
	}
	return []message{
		{"log", b, b.Encode(wire.KindLog), kind(wire.KindLog, decodesBeat)},
		{"probe", k, k.Encode(wire.KindProbe), kind(wire.KindProbe, decodesAck)},
		{"behind", testStamp, wire.StampOnly(wire.KindBehind, testStamp),
			kind(wire.KindBehind, decodesStamp)},
		{"hello", testStamp, wire.StampOnly(wire.KindHello, testStamp),
			kind(wire.KindHello, decodesStamp)},
		{"welcome", testStamp, wire.StampOnly(wire.KindWelcome, testStamp),
			kind(wire.KindWelcome, decodesStamp)},
	}
}

// goldenRecords are of one entry.
func goldenRecords(lsn cluster.LSN) []record.Record {
	return []record.Record{
		{LSN: lsn, Slot: cluster.KeySlot([]byte("{a}1")), Key: []byte("{a}1"),
			Value: []byte("value")},
		{LSN: lsn, Slot: cluster.KeySlot([]byte("{a}2")), Key: []byte("{a}2"), Value: []byte{},
			ExpiresAt: 1767225600000},
		{LSN: lsn, Slot: cluster.KeySlot([]byte("{a}3")), Key: []byte("{a}3"), Tombstone: true},
	}
}

func goldenEntry(t *testing.T) []byte {
	r := openRing(1<<20, 42, 43)
	if _, err := r.Append(testEpoch, goldenRecords(0)); err != nil {
		t.Fatal(err)
	}
	b, _, err := r.Read(42, 1<<20, nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
