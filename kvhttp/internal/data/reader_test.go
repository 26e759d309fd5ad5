//go:build heavy

package data_test

import (
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvtest"
)

// The home of a transaction is cut off, so its intent in the other group stays.
func TestAnOperatorReadsPastAnIntent(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 1, kvtest.Split(3))
		home, other := tc.KeyIn(cluster.Slots(1, 5000)), tc.KeyIn(cluster.Slots(6000, 9000))
		other = append(append([]byte("{"), other...), '}') // so that a scan needs only its group
		tc.Must(t, c.Node(1).Set(t.Context(), other, []byte("old")))
		c.Network.Isolate("n1")
		var caller sync.WaitGroup
		n := c.Node(2)
		caller.Go(func() {
			_ = n.Transact(t.Context(), func(tx *kv.Tx) error {
				tx.Set(home, nil)
				tx.Set(other, []byte("new"))
				return nil
			})
		})
		defer caller.Wait()
		c.WaitStatus(1, "prepared", func(s kv.Status) bool { return s.Transactions.Intents == 1 })
		began, found := time.Now(), 0
		err := data.Read(t.Context(), c.Node(1), admin.Query{Prefixes: []admin.KeyPrefix{other}},
			func(p admin.Page) error { found += len(p.List); return nil })
		if took := time.Since(began); err != nil || found != 1 || took > 0 {
			t.Errorf("got %d entries and %v after %v, want one at once", found, err, took)
		}
	})
}
