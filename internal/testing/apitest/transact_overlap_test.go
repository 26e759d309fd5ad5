//go:build heavy

package apitest

import (
	"testing"
	"time"

	"github.com/hessonite/kv"
)

// Snapshots begin so often that at every moment one of them holds writes.
func TestOverlappingCutsDoNotStarveWrites(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		const away, clients = 5 * time.Millisecond, 6
		r.delay(away)
		snapshot := func() error {
			return r.Node(caller).Snapshot(r.ctx, []byte("k/"), func(*kv.ReadTx) error { return nil })
		}
		must(t, snapshot()) // clients that wait for the same connections would go in step
		stop := r.repeat(clients, 0, func(i int) error {
			if i < clients {
				time.Sleep(time.Duration(i) * away)
			}
			return snapshot()
		})
		defer stop()
		time.Sleep(20 * away)
		for _, write := range []func() error{
			func() error { return r.Node(primaryA).Set(r.ctx, r.a, []byte("1")) },
			func() error { return r.increment(primaryB, r.b) },
			func() error { return r.increment(caller, r.a, r.b) },
		} {
			r.start(write).ends(nil).after(0, 40*away)
		}
	})
}
