//go:build heavy

package node

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/watch"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/storagetest"
	"github.com/hessonite/kv/transport"
)

// commitRecords appends one entry to a primary's log, and waits for the commit point.
func commitRecords(t *testing.T, n *Node, recs ...record.Record) cluster.Version {
	t.Helper()
	term, shards := n.state.Load().Term, routing.ShardsOf(recs)
	shards.Each(n.engine.Lock)
	lsn, err := n.Writes.CommitLocked(term, recs)
	shards.Each(n.engine.Unlock)
	if err == nil {
		err = term.Wait(t.Context(), lsn)
	}
	if err != nil {
		t.Fatal(err)
	}
	return term.Version(lsn)
}

func txnRecord(slot cluster.Slot, kind record.TxnKind, n uint16) record.Record {
	return record.Record{Slot: slot, Key: record.TxnKey(slot, kind, n), Value: []byte("opaque")}
}

// wordyEngine lists each key of a transaction twice, as an engine may.
type wordyEngine struct {
	storage.Engine
	t     *testing.T
	lists int
}

func (e *wordyEngine) TxnKeys() []storage.Key {
	e.lists++
	return append(e.Engine.TxnKeys(), e.Engine.TxnKeys()...)
}

func (e *wordyEngine) Apply(lsn cluster.LSN, recs []record.Record) error {
	keys := map[string]bool{}
	for _, r := range recs {
		keys[string(r.Key)] = true
	}
	if len(keys) != len(recs) {
		e.t.Errorf("record %d has a key twice", lsn)
	}
	return e.Engine.Apply(lsn, recs)
}

func TestClearingDeletesIntentsAndDecisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &wordyEngine{Engine: memory.New(memory.Options{}), t: t}
		c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
		t.Cleanup(func() { c.Close() })
		n := openAlone(t, e, c, clock.New())
		t.Cleanup(func() { n.Close() })
		op, ctx, slot := n.Operator, t.Context(), cluster.KeySlot([]byte("k"))
		if _, err := op.AssignSlots(ctx, cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		stays := txnRecord(slot-1, record.Intent, 0)
		recs := []record.Record{rec("k", 1), stays, txnRecord(slot+1, record.Decision, 0),
			{Slot: slot, Key: record.ReceiptKey(slot, record.ReceiptID{}.At(1<<46))}}
		for i := range uint16(mostDeletions + 1) {
			recs = append(recs, txnRecord(slot, record.Intent, i))
		}
		commitRecords(t, n, recs...)
		slots := cluster.Slots(slot, slot+99)
		if err := op.ReleaseSlots(ctx, slots); err != nil {
			t.Fatal(err)
		}
		before := e.lists
		if err := op.clearSlots(ctx, n.state.Load().Term, slots); err != nil {
			t.Fatal(err)
		}
		left, s := e.Engine.TxnKeys(), e.Stats()
		if len(left) != 1 || left[0].Slot != stays.Slot || s.Entries+s.Receipts != 0 ||
			e.lists > before+1 {
			t.Errorf("%d keys of transactions are left after %d lists; %+v",
				len(left), e.lists-before, s)
		}
	})
}

func TestBackupsHaveNoIntents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := alone(t)
		slot := cluster.KeySlot([]byte("k"))
		intent, decision := txnRecord(slot, record.Intent, 0), txnRecord(slot, record.Decision, 0)
		var files []io.Reader
		var since cluster.Version
		for _, recs := range [][]record.Record{
			{intent, rec("k", 1)},
			{{Slot: slot, Key: intent.Key, Tombstone: true}, decision, rec("l", 1)},
		} {
			commitRecords(t, n, recs...)
			var file bytes.Buffer
			var err error
			if since, err = n.Backups.Backup(t.Context(), &file, since); err != nil {
				t.Fatal(err)
			}
			files = append(files, &file)
		}
		c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
		t.Cleanup(func() { c.Close() })
		restored := openAlone(t, memory.New(memory.Options{}), c, clock.New())
		t.Cleanup(func() { restored.Close() })
		_, err := restored.Operator.Restore(t.Context(), files)
		if s := restored.engine.Stats(); err != nil || s.Entries != 2 || s.Hidden+s.Tombstones != 0 {
			t.Errorf("%+v: %v", s, err)
		}
	})
}

// The log, the replica and a watch there take the largest prepare and the largest commit.
func TestLargestTransactionIsReplicated(t *testing.T) {
	for _, x := range storagetest.LargestTransactions() {
		wantAtTheLimits(t, x.Batch)
		synctest.Test(t, func(t *testing.T) {
			network := transport.NewNetwork()
			g := openPair(t, network.Node("n1"), network.Node("n2"))
			g.follow()
			prepared := commitRecords(t, g.primary, x.Prepare...)
			if keys := g.replica.engine.TxnKeys(); len(keys) != len(x.Prepare) {
				t.Fatalf("%s: the replica has %d intents of %d", x.Name, len(keys), len(x.Prepare))
			}
			commitRecords(t, g.primary, x.Commit...)
			from, want := watch.Position{From: watch.FromVersion, Version: prepared}, x.Batch
			for e, err := range g.replica.Watches.Watch(t.Context(), nil, from, watch.Options{}) {
				if err != nil || !bytes.Equal(e.Key, want[0].Key) {
					t.Fatalf("%s: %q with %d events to come: %v", x.Name, e.Key, len(want), err)
				}
				if want = want[1:]; len(want) == 0 {
					break
				}
			}
			if keys := g.replica.engine.TxnKeys(); len(keys) != 1 || len(want) > 0 {
				t.Errorf("%s: %d keys of transactions are left, and %d events are missing",
					x.Name, len(keys), len(want))
			}
		})
	}
}

// wantAtTheLimits checks that a batch may have these writes, and not one more.
func wantAtTheLimits(t *testing.T, recs []record.Record) {
	t.Helper()
	var ops []request.Op
	for _, r := range recs {
		ops = append(ops, request.Op{Kind: request.OpSet, Key: r.Key, Value: r.Value})
	}
	if err := request.CheckOps(ops, 0); err != nil || len(ops) != request.MaxBatchOps {
		t.Fatalf("a batch of %d operations: %v", len(ops), err)
	}
}
