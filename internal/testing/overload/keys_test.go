//go:build heavy

package overload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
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
	testkit.Slow(t)
	const work = 30 * time.Millisecond
	for _, others := range []int{0, 20} {
		onHosts(t, 2*time.Millisecond, func(t *testing.T, _ *kvtest.Hosts, _, other *kv.Node) {
			got := closedLoop(t, 16, time.Second, func(ctx context.Context) error {
				return other.Transact(ctx, func(tx *kv.Tx) error {
					for i := range others {
						_, _ = tx.Get(fmt.Append(nil, "before", i))
					}
					time.Sleep(work)
					err := raiseHot(tx)
					for i := range others {
						_, _ = tx.Get(fmt.Append(nil, "after", i))
					}
					return err
				})
			})
			inTurn := 1 / work.Seconds()
			t.Logf("with %d other reads: %.0f a second", 2*others, got)
			if got < 1.5*inTurn {
				t.Errorf("that is hardly more than the %.0f of functions that run in turn", inTurn)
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

// The queue grows for more than half of its waiters' time, and then drains at once.
func TestQueueOfAKeyOutlastsASlowSpell(t *testing.T) {
	onHosts(t, 0, func(t *testing.T, _ *kvtest.Hosts, primary, _ *kv.Node) {
		const spell, deadline = 5 * time.Second, 8 * time.Second
		over := time.Now().Add(spell)
		load := &clients{t: t, deadline: deadline, call: func(ctx context.Context) error {
			_, err := primary.Update(ctx, hot, func(_ kv.Item, b *kv.Batch) error {
				time.Sleep(min(500*time.Millisecond, time.Until(over)))
				b.Set(hot, nil)
				return nil
			})
			return err
		}}
		load.offer(40, spell)
		load.wg.Wait()
		if load.turnedAway.Load() > 0 {
			t.Errorf("%d calls were turned away", load.turnedAway.Load())
		}
	})
}
