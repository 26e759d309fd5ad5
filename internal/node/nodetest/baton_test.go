//go:build heavy

package nodetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

var busyKey = []byte("busy")

// onHosts calls f with the primary's node and another one. A round trip takes 2 ms.
func onHosts(t *testing.T, flush time.Duration, f func(t *testing.T, primary, other *kv.Node)) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		for i := range 3 {
			c.SlowDisk(i, flush)
			c.SlowLink(i, (i+1)%3, time.Millisecond)
			c.SlowLink((i+1)%3, i, time.Millisecond)
		}
		p := c.Primary(busyKey)
		f(t, c.Node(p), c.Node((p+1)%3))
	})
}

// crowd is clients that wait for their answers.
type crowd struct {
	t           *testing.T
	wg          sync.WaitGroup
	over        atomic.Bool
	calls, runs atomic.Int64
}

func (c *crowd) add(n *kv.Node, clients int, f func(*kv.Tx) error) *crowd {
	for range clients {
		time.Sleep(700 * time.Microsecond)
		c.wg.Go(func() {
			for !c.over.Load() {
				err := n.Transact(c.t.Context(), func(tx *kv.Tx) error {
					c.runs.Add(1)
					return f(tx)
				})
				if err != nil {
					c.t.Error(err)
					return
				}
				c.calls.Add(1)
			}
		})
	}
	return c
}

// during returns how many calls and runs the crowd makes in some time.
func (c *crowd) during(d time.Duration) (calls, runs int64) {
	calls, runs = c.calls.Load(), c.runs.Load()
	time.Sleep(d)
	return c.calls.Load() - calls, c.runs.Load() - runs
}

func (c *crowd) stop() {
	c.over.Store(true)
	c.wg.Wait()
}

func readBusy(tx *kv.Tx) ([]byte, error) {
	old, err := tx.Get(busyKey)
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return old, err
}

func raiseBusy(tx *kv.Tx) error {
	old, err := readBusy(tx)
	tx.Set(busyKey, fmt.Append(nil, len(old)))
	return err
}

// On the primary's host the calls pass a baton, and wait for no commit but their own. On another
// host each loses one run and then locks, which keeps the key for one round trip.
func TestCallsOnABusyKeyLoseFewRuns(t *testing.T) {
	onHosts(t, 0, func(t *testing.T, primary, other *kv.Node) {
		for _, c := range []struct {
			name          string
			n             *kv.Node
			least, perTen int64 // calls, and runs for ten of them
		}{{"the primary's host", primary, 2500, 11}, {"another", other, 90, 21}} {
			writers := (&crowd{t: t}).add(c.n, 32, raiseBusy)
			time.Sleep(500 * time.Millisecond)
			calls, runs := writers.during(200 * time.Millisecond)
			writers.stop()
			if calls < c.least || runs > calls*c.perTen/10 {
				t.Errorf("on %s, %d calls have taken %d runs", c.name, calls, runs)
			}
		}
	})
}

// Each slow function has the baton when it begins to stall. It writes nothing, so it loses no run
// and takes no lock.
// stall does what a slow function of that name does.
func stall(ctx context.Context, name string, here, there *kv.Node) error {
	switch name {
	case "sleeps":
		time.Sleep(time.Second)
		return nil
	case "calls another host":
		return there.Set(ctx, []byte("elsewhere"), nil)
	}
	return here.Transact(ctx, func(tx *kv.Tx) error {
		_, err := readBusy(tx)
		tx.Set([]byte("nested"), nil)
		return err
	})
}

func TestTransactionsKeepTheirRateBesideSlowFunctions(t *testing.T) {
	for _, name := range []string{"sleeps", "calls another host", "nests a transaction"} {
		t.Run(name, func(t *testing.T) {
			onHosts(t, 0, func(t *testing.T, primary, other *kv.Node) {
				const span = 500 * time.Millisecond
				writers := (&crowd{t: t}).add(primary, 8, raiseBusy)
				defer writers.stop()
				time.Sleep(100 * time.Millisecond)
				alone, _ := writers.during(span)
				slow := (&crowd{t: t}).add(primary, 16, func(tx *kv.Tx) error {
					if _, err := readBusy(tx); err != nil {
						return err
					}
					return stall(tx.Context(), name, primary, other)
				})
				defer slow.stop()
				beside, _ := writers.during(span)
				if beside < alone*9/10 {
					t.Errorf("%d calls alone, and %d beside the slow ones", alone, beside)
				}
			})
		})
	}
}

func TestLockAheadWaitsOnlyForItsOwnKeys(t *testing.T) {
	const flush = 20 * time.Millisecond
	onHosts(t, flush, func(t *testing.T, primary, other *kv.Node) {
		var wg sync.WaitGroup
		defer wg.Wait()
		runs := 0
		err := other.Transact(t.Context(), func(tx *kv.Tx) error {
			runs++
			if runs < 3 { // these are lost
				return errors.Join(raiseBusy(tx), primary.Set(t.Context(), busyKey, nil))
			}
			wg.Go(func() { _ = primary.Set(t.Context(), []byte("unrelated"), nil) })
			began := time.Now()
			err := raiseBusy(tx)
			if took := time.Since(began); took == 0 || took > flush/2 {
				t.Errorf("the lock has taken %v, and not a round trip", took)
			}
			return err
		})
		if err != nil || runs != 3 {
			t.Errorf("after %d runs: %v", runs, err)
		}
	})
}
