//go:build heavy

package kvqueue

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Each write of a lease costs a flush, and a service may have hundreds of empty queues.
func TestConsumerThatGetsNoJobSoonHasTheIdleLease(t *testing.T) {
	bubble(t, func(t *testing.T, n *kv.Node) {
		q := New[int]("q", Options{})
		work(n, q, 1, func(context.Context, *Job[int]) error { return nil })
		for _, c := range []struct{ after, want time.Duration }{
			{time.Second, q.options.Lease},
			{q.options.Lease / 3, idleLease},
		} {
			time.Sleep(c.after)
			leases, err := kv.Collect(n.Scan(t.Context(), q.store.Key(rawqueue.Consumers)))
			must(t, err)
			if len(leases) != 1 || string(leases[0].Value) != string(rawqueue.LeaseValue(c.want)) {
				t.Errorf("after a further %v: got %v, want a lease of %v", c.after, leases, c.want)
			}
		}
	})
}
