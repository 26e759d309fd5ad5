package overload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

func raiseHot(tx *kv.Tx) error {
	old, err := tx.Get(hot)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	tx.Set(hot, fmt.Append(nil, len(old)))
	return nil
}

// A function that needs a busy key only as its last step does not hold it while it works. Its other
// reads stay at the copy.
func TestBusyKeyIsNotLockedWhileAFunctionWorks(t *testing.T) {
	for _, others := range []int{0, 20} {
		onHosts(t, 2*time.Millisecond, func(t *testing.T, _ *kvtest.Hosts, primary, other *kv.Node) {
			rateOn := func(n *kv.Node) float64 {
				return closedLoop(t, 16, time.Second, func(ctx context.Context) error {
					return n.Transact(ctx, func(tx *kv.Tx) error {
						for i := range others {
							_, _ = tx.Get(fmt.Append(nil, "before", i))
						}
						time.Sleep(30 * time.Millisecond)
						err := raiseHot(tx)
						for i := range others {
							_, _ = tx.Get(fmt.Append(nil, "after", i))
						}
						return err
					})
				})
			}
			near, far := rateOn(primary), rateOn(other)
			t.Logf("with %d other reads: %.0f and %.0f a second", 2*others, near, far)
			if far < near/2 {
				t.Error("another host gets less than half the rate of the primary's")
			}
		})
	}
}

// atOnce makes so many calls at the same moment. It returns how long they took, and their errors.
func atOnce(calls int, deadline time.Duration, f call) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	var wg sync.WaitGroup
	errs := make([]error, calls)
	for i := range calls {
		wg.Go(func() { errs[i] = f(ctx) })
	}
	wg.Wait()
	return time.Since(began), errors.Join(errs...)
}

func TestQueueOfAKeyRefusesNobodyWhileItDrains(t *testing.T) {
	onHosts(t, 2*time.Millisecond, func(t *testing.T, _ *kvtest.Hosts, _, other *kv.Node) {
		for name, write := range map[string]call{
			"Transact": func(ctx context.Context) error { return other.Transact(ctx, raiseHot) },
			"Update": func(ctx context.Context) error {
				_, err := other.Update(ctx, hot, func(_ kv.Item, b *kv.Batch) error {
					b.Set(hot, nil)
					return nil
				})
				return err
			},
		} {
			took, err := atOnce(100, time.Minute, write)
			must(t, err)
			if _, err := atOnce(100, took*4/3, write); err != nil {
				t.Errorf("%s: a burst of %v with a third more time: %.200v", name, took, err)
			}
		}
	})
}
