package conflict

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// contest is a table with busy keys.
type contest struct {
	*testing.T
	table *Table
	busy  BusyKeys
}

func inContest(t *testing.T, f func(*contest)) {
	synctest.Test(t, func(t *testing.T) { f(&contest{T: t, table: quietTable()}) })
}

// use makes a key busy. Of the calls that read it, one in so many writes it.
func (c *contest) use(key string, calls, oneIn int) {
	c.busy.noteLoss(key)
	for i := range calls {
		h := c.take(key, false)
		h.Committed(func(string) bool { return i%oneIn == 0 })
		h.Pass()
	}
}

func (c *contest) take(key string, urgent bool) *Hold {
	h := c.busy.NewHold()
	if err := h.Take(c.Context(), c.table, placed(key), urgent); err != nil {
		c.Error(err)
	}
	return h
}

func TestOnlyAKeyWithManyWritersHasABaton(t *testing.T) {
	inContest(t, func(c *contest) {
		c.use("counter", 100, 2)
		c.use("setting", 100, 10)
		for key, want := range map[string]string{"counter": "counter", "setting": "", "other": ""} {
			if got := c.take(key, false).Key(); got != want {
				c.Errorf("a read of %q has the baton of %q", key, got)
			}
		}
	})
}

func TestKeyThatNobodyReadsIsForgotten(t *testing.T) {
	inContest(t, func(c *contest) {
		c.use("counter", 100, 1)
		for range 10 {
			time.Sleep(busySpan)
			c.busy.NewHold()
		}
		if c.busy.NewHold() != nil {
			c.Error("calls still look for busy keys")
		}
	})
}

func TestCallKeepsTheBatonOfItsBusiestKey(t *testing.T) {
	inContest(t, func(c *contest) {
		c.use("warehouse", 200, 1)
		c.use("district", 20, 1)
		for _, keys := range [][2]string{{"warehouse", "district"}, {"district", "warehouse"}} {
			h := c.take(keys[0], false)
			err := h.Take(c.Context(), c.table, placed(keys[1]), true)
			if err != nil || h.Key() != "warehouse" || c.busy.keys["district"].holder != nil {
				c.Errorf("after %q the call has %q: %v", keys, h.Key(), err)
			}
			h.Pass()
		}
	})
}

// Each of these holders would keep the baton for ever.
func TestHoldersThatStallCostLittleTime(t *testing.T) {
	stalls := map[string]func(*Hold){"function": (*Hold).Works, "store": (*Hold).Waits}
	for name, stall := range stalls {
		inContest(t, func(c *contest) {
			c.use("counter", 100, 1)
			began := time.Now()
			var wg sync.WaitGroup
			for range 1000 {
				wg.Go(func() { stall(c.take("counter", false)) })
			}
			wg.Wait()
			if took := time.Since(began); took > batonLimit {
				c.Errorf("calls that hang in the %s have held up the last one for %v", name, took)
			}
			time.Sleep(wasteShare * batonLimit)
			if c.take("counter", false).Key() == "" {
				c.Errorf("after calls that hang in the %s, the baton does not come back", name)
			}
		})
	}
}

func TestUrgentCallsGoFirstAndStarveNobody(t *testing.T) {
	inContest(t, func(c *contest) {
		c.use("counter", 100, 1)
		first := c.take("counter", false)
		var order []int
		var wg sync.WaitGroup
		for i := range 7 {
			wg.Go(func() {
				h := c.take("counter", i > 0)
				order = append(order, i)
				h.Pass()
			})
			synctest.Wait()
		}
		first.Pass()
		wg.Wait()
		if want := []int{1, 2, 3, 4, 0, 5, 6}; !slices.Equal(order, want) {
			c.Errorf("the calls have had the baton in the order %v, want %v", order, want)
		}
	})
}

func TestCancelledCallLeavesTheQueueOfABaton(t *testing.T) {
	inContest(t, func(c *contest) {
		c.use("counter", 100, 1)
		first := c.take("counter", false)
		ctx, cancel := context.WithCancel(c.Context())
		time.AfterFunc(batonTick/2, cancel)
		err := c.busy.NewHold().Take(ctx, c.table, placed("counter"), false)
		first.Pass()
		if k := c.busy.keys["counter"]; !errors.Is(err, context.Canceled) || k.holder != nil {
			c.Errorf("got %v, and the baton is with %v", err, k.holder)
		}
	})
}
