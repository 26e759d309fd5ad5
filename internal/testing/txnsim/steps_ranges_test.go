//go:build heavy

package txnsim

import (
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// A scan of one slot conflicts with the writes into that slot, and with no others of its prefix.
func TestScanOfOneSlotConflictsOnlyWithinIt(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 2), t.Context()
		slot := cluster.KeySlot([]byte("{mine}"))
		for i := range c.Len() {
			for key, want := range map[string]int{"job/{mine}": 2, "job/{other}": 1} {
				runs := 0
				testcluster.Must(t, c.Node(i).Transact(ctx, func(tx *kv.Tx) error {
					for _, err := range tx.Scan([]byte("job/"), kv.InSlot(slot)) {
						testcluster.Must(t, err)
					}
					if runs++; runs == 1 {
						testcluster.Must(t, c.Node(0).Set(ctx, []byte(key), nil))
					}
					tx.Set([]byte("done"), nil)
					return nil
				}))
				if runs != want {
					t.Errorf("node %d needs %d runs beside a write of %s, want %d", i, runs, key, want)
				}
			}
		}
	})
}

// A read waits for the flush of what it covers, and for no other write of the same slot.
func TestReadWaitsOnlyForItsOwnKeys(t *testing.T) {
	inBothReads(t, func(t *testing.T, read reading) {
		synctest.Test(t, func(t *testing.T) {
			ctx, n, e := watchedNode(t)
			quiet, written, set := []byte("{shop}quiet"), []byte("{shop}written"), make(chan error, 1)
			testcluster.Must(t, n.Set(ctx, quiet, []byte("old")))
			e.beforeCommit.set(func() { time.Sleep(10 * time.Millisecond) })
			go func() { set <- n.Set(ctx, written, []byte("new")) }()
			synctest.Wait()
			began := time.Now()
			testcluster.Must(t, n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
				if _, err := read(tx, quiet); err != nil || time.Since(began) > 0 {
					t.Errorf("the read of another key has waited for %v: %v", time.Since(began), err)
				}
				value, err := read(tx, written)
				if value != "new" {
					t.Errorf("the pending write is read as %q", value)
				}
				return err
			}))
			testcluster.Must(t, <-set)
		})
	})
}

// A page at the primary waits for the commit of what it shows or lacks, and of nothing else.
func TestPageWaitsOnlyForWhatItDependsOn(t *testing.T) {
	for _, c := range []struct {
		key, value string
		waits      bool
	}{{"{shop}other", "new", false}, {"{shop}read", "new", true}, {"{shop}read", "", true}} {
		inTrio(t, func(s *trio) {
			key := []byte("{shop}read")
			s.set(key, "old")
			s.holdLog(far)
			s.set([]byte(c.key), c.value, kv.AckLocal())
			s.must(s.Node(leader).ReadTransact(s.ctx, func(tx *kv.ReadTx) error {
				_, err := byScan(tx, key)
				return err
			}))
			if s.isHeld(far) == c.waits {
				s.t.Errorf("beside a write of %q to %s, waiting is not %v", c.value, c.key, c.waits)
			}
		})
	}
}
