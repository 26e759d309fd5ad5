//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// damageValue changes a byte of a large value in the value log of an open node.
func damageValue(t *testing.T, dir string, value []byte) {
	t.Helper()
	time.Sleep(100 * time.Millisecond) // until then it is only in the journal
	logs, err := filepath.Glob(filepath.Join(dir, "store-*", "*.vlog"))
	must(t, err)
	f, err := os.OpenFile(logs[len(logs)-1], os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	head := make([]byte, 2*len(value))
	_, err = f.ReadAt(head, 0)
	must(t, err)
	at := bytes.Index(head, value)
	if at < 0 {
		t.Fatalf("%s lacks the value", f.Name())
	}
	_, err = f.WriteAt([]byte{^value[0]}, int64(at))
	must(t, err)
}

// The primary must not take the key for absent, and acknowledge a deletion that it has not made.
func TestTransactionDeletesAKeyThatThePrimaryCannotRead(t *testing.T) {
	dirs := map[int]string{}
	setup := txSetup{groups: 1, disk: true, options: func(i int, o *kv.Options) { dirs[i] = o.Dir }}
	setup.run(t, func(t *testing.T, r *txRig) {
		value := bytes.Repeat([]byte("v"), 8<<10)
		// A deletion reads only an entry that expires.
		must(t, r.Node(caller).Set(r.ctx, r.a, value, kv.TTL(time.Hour)))
		damageValue(t, dirs[primaryA], value)
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Delete(r.a)
			return nil
		}).ends(nil)
		r.WaitState(caller, replica.Primary)
		r.has(caller, "-", r.a)
	})
}

// The value is damaged after the prepare. A resolve without its deletion must not enter the log,
// from which the replica could get it.
func TestResolveDeletesAKeyThatThePrimaryCannotRead(t *testing.T) {
	dirs := map[int]string{}
	setup := txSetup{disk: true, options: func(i int, o *kv.Options) { dirs[i] = o.Dir }}
	setup.run(t, func(t *testing.T, r *txRig) {
		value := bytes.Repeat([]byte("v"), 8<<10)
		r.set(string(value), r.b)
		p := r.prepare(func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, []byte("1"))
			tx.Delete(r.b)
			return nil
		})
		log := hook.NodeOf(r.Node(primaryB)).Transactions.Log
		prepared := log.Last()
		damageValue(t, dirs[primaryB], value)
		if p.commit(); log.Last() != prepared {
			t.Error("the primary has appended an entry after its read had failed")
		}
		r.WaitState(replicaB, replica.Primary)
		r.has(caller, "1 -")
	})
}

// garbling empties the answer to the first commit.
type garbling struct{ transport.Transport }

func (g garbling) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	s, err := g.Transport.Dial(ctx, to, p)
	if err != nil || p != wire.ProtoRequest {
		return s, err
	}
	return &garblingStream{Stream: s}, nil
}

type garblingStream struct {
	transport.Stream
	commit atomic.Pointer[string] // its ID
}

func (s *garblingStream) Send(ctx context.Context, f transport.Frame) error {
	if id := string(f.Head[len(f.Head)-8:]); kindOfRequest(f) == aCommit {
		s.commit.CompareAndSwap(nil, &id)
	}
	return s.Stream.Send(ctx, f)
}

func (s *garblingStream) Recv(ctx context.Context) (transport.Frame, error) {
	f, err := s.Stream.Recv(ctx)
	if id := s.commit.Load(); id != nil && *id == string(f.Head) {
		f.Body = nil
	}
	return f, err
}

// An answer that does not decode may have said "committed". So the caller must not abort.
func TestGarbledAnswerDoesNotAbortACommit(t *testing.T) {
	setup := txSetup{options: func(_ int, o *kv.Options) { o.Transport = garbling{o.Transport} }}
	setup.inBothCommits(t, func(t *testing.T, r *txRig) {
		c := r.transact(r.ctx, caller, r.addToBoth)
		<-c.done
		r.has(caller, "10 10")
		c.ends(nil).ran(1)
		r.rests(0)
	})
}
