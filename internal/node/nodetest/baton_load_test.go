//go:build heavy

package nodetest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

var errSoldOut = errors.New("sold out")

// offer starts three calls a millisecond for a second, whether the earlier ones have ended or not.
// They take the functions in turn. All have to end in time.
func offer(t *testing.T, n *kv.Node, functions ...func(*kv.Tx) error) {
	const calls = 3000
	var wg sync.WaitGroup
	var failed atomic.Int64
	var first sync.Once
	for i := range calls {
		time.Sleep(time.Second / calls)
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			err := n.Transact(ctx, functions[i%len(functions)])
			if err != nil && !errors.Is(err, errSoldOut) {
				failed.Add(1)
				first.Do(func() { t.Log(err) })
			}
		})
	}
	wg.Wait()
	if failed.Load() > 0 {
		t.Errorf("%d of %d calls have failed", failed.Load(), calls)
	}
}

// working returns a function that does something else after f, but too briefly to lose its baton.
func working(d time.Duration, f func(*kv.Tx) error) func(*kv.Tx) error {
	return func(tx *kv.Tx) error {
		defer time.Sleep(d)
		return f(tx)
	}
}

func makeBusy(t *testing.T, n *kv.Node) {
	writers := (&crowd{t: t}).add(n, 8, working(500*time.Microsecond, raiseBusy))
	time.Sleep(200 * time.Millisecond)
	writers.stop()
}

// The writers need the key for 15 % of the time. One after the other, all calls would need 150 %.
func TestReadersOfABusyKeyAreServedSideBySide(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		n := c.Node(c.Primary(busyKey))
		makeBusy(t, n)
		offer(t, n, working(100*time.Microsecond, raiseBusy),
			working(900*time.Microsecond, func(tx *kv.Tx) error {
				_, err := readBusy(tx)
				return err
			}))
	})
}

// Nobody writes the key any more. On another host, each error takes a round trip.
func TestCallsThatEndWithAnErrorNeedNoBaton(t *testing.T) {
	refuse := func(tx *kv.Tx) error {
		if err := raiseBusy(tx); err != nil {
			return err
		}
		return errSoldOut
	}
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		p := c.Primary(busyKey)
		other := (p + 1) % 3
		c.SlowLink(p, other, 400*time.Microsecond)
		c.SlowLink(other, p, 400*time.Microsecond)
		makeBusy(t, c.Node(other))
		offer(t, c.Node(other), refuse)
		makeBusy(t, c.Node(p))
		offer(t, c.Node(p), working(900*time.Microsecond, refuse))
	})
}
