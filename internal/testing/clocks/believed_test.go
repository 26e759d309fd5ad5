//go:build heavy

package clocks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvlock"
	"github.com/hessonite/kv/kvtest"
)

// A host starts in 1970 and is cut off, so Now is its own clock. Its callers do not wait for Ready.
func TestNoTimeOfAnUncheckedClockIsStored(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewHosts(t, 3), t.Context()
		c.Stop(first)
		c.Settle()
		c.ShiftClock(first, to1970)
		c.DeadLink(first, witness)
		c.DeadLink(first, third)
		c.Start(first)
		n := c.Node(first)
		var callers sync.WaitGroup
		for key, write := range map[string]func(key []byte) error{
			"set": func(key []byte) error { return n.Set(ctx, key, nil, kv.ExpireAt(n.Now().Add(day))) },
			"tx": func(key []byte) error {
				return n.Transact(ctx, func(tx *kv.Tx) error {
					tx.Set(key, nil, kv.ExpireAt(tx.Now().Add(day)))
					return nil
				})
			},
		} {
			callers.Go(func() {
				for began := time.Now(); write([]byte(key)) != nil; time.Sleep(time.Millisecond) {
					if time.Since(began) > time.Minute {
						t.Errorf("%s keeps failing", key)
						return
					}
				}
				if _, err := c.Node(witness).Get(ctx, []byte(key)); err != nil {
					t.Errorf("%s is lost: %v", key, err)
				}
			})
		}
		time.Sleep(2 * time.Second)
		c.Network.Heal()
		callers.Wait()
	})
}

// When machines are resumed, their wall clocks jump to the right time, and their monotonic clocks
// do not. The first write must not be stamped by the time from before the pause.
func TestWriteAfterAJumpOfAllClocks(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		n := c.Node(c.Primary([]byte("k")))
		for i := range c.Len() {
			c.ShiftClock(i, day)
		}
		must(t, n.Set(t.Context(), []byte("k"), nil, kv.TTL(time.Hour)))
		it, err := n.Lookup(t.Context(), []byte("k"))
		must(t, err)
		near(t, "the expiry", it.ExpiresAt, time.Now().Add(day+time.Hour))
	})
}

func TestLocksHeal(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const ttl = 10 * time.Second
		c, ctx := kvtest.NewHosts(t, 3), t.Context()
		worker := c.AddWorker()
		shiftAll(t, c, year)
		dying := c.Node(worker)
		_, err := kvlock.Acquire(ctx, dying, "held", ttl)
		must(t, err)
		kept, err := kvlock.Acquire(ctx, dying, "kept", ttl)
		must(t, err)
		must(t, kept.ReleaseAt(ctx, dying.Now().Add(3*ttl)))
		dying.Go(func(ctx context.Context) { _, _ = kvlock.Acquire(ctx, dying, "held", ttl) })
		await(t, time.Second, func() error { // the waiter has a seat
			if count, err := dying.Count(ctx, []byte("kvlock:{held}")); count != 2 {
				return errors.Join(errors.New("the waiter has no seat"), err)
			}
			return nil
		})
		c.Kill(worker)
		shiftAll(t, c, 0)

		var waiters sync.WaitGroup
		for name, want := range map[string]time.Duration{"held": ttl, "kept": 3 * ttl} {
			waiters.Go(func() {
				began := time.Now()
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				_, err := kvlock.Acquire(ctx, c.Node(0), name, ttl)
				if took := time.Since(began); err != nil || (took-want).Abs() > time.Second {
					t.Errorf("got the lock %q after %v with %v, want it after %v", name, took, err, want)
				}
			})
		}
		waiters.Wait()
	})
}

func TestArchiveHeals(t *testing.T) {
	testkit.Slow(t)
	for _, busy := range []bool{true, false} {
		t.Run(fmt.Sprint("busy=", busy), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { archiveHeals(t, busy) })
		})
	}
}

func archiveHeals(t *testing.T, busy bool) {
	c, ctx, store := kvtest.NewHosts(t, 3), t.Context(), kvarchive.Dir(t.TempDir())
	n := c.Node(witness)
	// moments waits until the cuts pass a check.
	moments := func(limit time.Duration, write bool, ok func(oldest, newest time.Duration) bool) {
		t.Helper()
		await(t, limit, func() error {
			if time.Sleep(400 * time.Millisecond); write {
				_, _ = n.Add(ctx, []byte("count"), 1)
			}
			all, err := kvarchive.Moments(ctx, store)
			if len(all) == 0 || !ok(time.Since(all[0].Time), time.Since(all[len(all)-1].Time)) {
				return fmt.Errorf("got the cuts %v, %v", all, err)
			}
			return nil
		})
	}
	shiftAll(t, c, year)
	archive(c.Node(first), store)
	moments(5*time.Second, true, func(oldest, newest time.Duration) bool { return oldest != newest })
	archive(n, store)
	must(t, n.Set(ctx, []byte("last"), nil))
	time.Sleep(2 * time.Second) // a cut gets that write, and the news of it spread
	c.Kill(first)
	shiftAll(t, c, 0)
	trouble := func() error {
		if got := n.Status().Archive.Trouble; !strings.Contains(got, "a clock was ahead") {
			return fmt.Errorf("got the trouble %q, want a cut from the future", got)
		}
		return nil
	}
	must(t, trouble())

	moments(20*time.Second, busy, func(oldest, _ time.Duration) bool { return oldest > 0 })
	moments(3*keep, busy, func(_, newest time.Duration) bool { return newest >= 0 })
	must(t, trouble())
	if s := n.Status().Archive; s.Age > 2*time.Second || s.LastCut.After(time.Now()) {
		t.Errorf("got %+v, want a recent cut", s)
	}
}

// A host whose transactions had ages from the future would lose every conflict.
func TestAgesFollowAStepBack(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		update := func(ctx context.Context, n *kv.Node) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				_, _ = tx.Get([]byte("hot"))
				time.Sleep(5 * time.Millisecond)
				tx.Set([]byte("hot"), nil)
				return nil
			})
		}
		shiftAll(t, c, year)
		must(t, update(t.Context(), c.Node(first)))
		shiftAll(t, c, 0)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var callers sync.WaitGroup
		var commits [6]int
		for i := range commits {
			callers.Go(func() {
				for update(ctx, c.Node(i/2)) == nil {
					commits[i]++
				}
			})
		}
		callers.Wait()
		if own, others := commits[0]+commits[1], slices.Max(commits[2:]); own < others/3 || own == 0 {
			t.Errorf("got the commits %v, want a share for the first two callers", commits)
		}
	})
}
