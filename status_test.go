//go:build heavy

package kv_test

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

func TestStatusShowsTheKeyIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		index, held := tc.Indexes(1)
		c := kvtest.NewGroup(t, 1, held)
		for _, step := range []struct {
			take    func()
			name    string
			percent float64
		}{
			{func() {}, "none", 0},
			{func() { index[0].Build(250) }, "building", 25},
			{func() { index[0].Build(1200) }, "building", 99}, // the total is an estimate
			{index[0].Finish, "ready", 100},
		} {
			time.AfterFunc(time.Second, step.take) // nothing but the index changes
			c.WaitStatus(0, step.name, func(s kv.Status) bool {
				return s.Index.State.String() == step.name && s.Index.Percent == step.percent
			})
		}
	})
}

func TestStatusCountsTransactions(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx, key := kvtest.NewGroup(t, 2), t.Context(), []byte("k")
		primary, caller := c.Node(0), c.Node(1)
		tc.Must(t, caller.ReadTransact(ctx, func(*kv.ReadTx) error { return nil }))
		tc.Must(t, caller.Transact(ctx, func(tx *kv.Tx) error {
			_, err := tx.Get(key)
			if tx.Set(key, nil); !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			// The primary hears of a run that reads a copy only once that has lasted a while.
			time.Sleep(3 * time.Second)
			_, _ = tx.Get([]byte("other"))
			if got := primary.Status().Transactions; got != (kv.TransactionStatus{Runs: 1}) {
				t.Errorf("the primary has %+v, want one open run", got)
			}
			return primary.Set(ctx, key, nil) // the first run loses to this write
		}))
		want := kv.TransactionStatus{Calls: 2, Conflicts: 1, Retries: 1}
		if got := caller.Status().Transactions; got != want {
			t.Errorf("the caller has %+v, want %+v", got, want)
		}
	})
}
