//go:build heavy

package scenario

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
)

// The hosts differ in their Lease for a while, and a writer notices no more than at any restart.
func TestRollingRestartChangesLease(t *testing.T) {
	testkit.Slow(t)
	const short, long = 500 * time.Millisecond, 10 * time.Second
	for _, leases := range [][2]time.Duration{{short, long}, {long, short}} {
		for first := range 3 {
			t.Run(fmt.Sprint(leases, first), func(t *testing.T) {
				kvtest.Bubble(t, func(t *testing.T) { changeLease(t, leases[0], leases[1], first) })
			})
		}
	}
}

func changeLease(t *testing.T, from, to time.Duration, first int) {
	lease := from
	c := kvtest.NewHosts(t, 3,
		kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Lease = lease }))
	worker := c.AddWorker()
	c.Ready(worker)
	n := c.Node(worker)

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			began := time.Now()
			err := n.Set(ctx, []byte("k"), []byte("v"))
			if took := time.Since(began); ctx.Err() == nil && (err != nil || took > 2*time.Second) {
				t.Errorf("a write has taken %v: %v", took, err)
			}
		}
	})
	lease = to
	for i := range 3 {
		c.Restart((first + i) % 3)
		time.Sleep(7 * time.Second)
	}
}
