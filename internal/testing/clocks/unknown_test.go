//go:build heavy

package clocks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// cutPower kills all hosts, and waits for a while.
func cutPower(c *kvtest.Hosts, outage time.Duration) {
	for i := range 3 {
		c.Kill(i)
	}
	time.Sleep(outage)
}

// needsOfTheTime returns a request of each kind that needs the time. Those that write give their
// key an hour to live.
func needsOfTheTime(n *kv.Node) map[string]func(context.Context, []byte) error {
	return map[string]func(context.Context, []byte) error{
		"ttl": func(ctx context.Context, key []byte) error {
			return n.Set(ctx, key, nil, kv.TTL(time.Hour))
		},
		"add": func(ctx context.Context, key []byte) error {
			_, err := n.Add(ctx, key, 1, kv.TTL(time.Hour))
			return err
		},
		"tx-ttl": func(ctx context.Context, key []byte) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				tx.Set(key, nil, kv.TTL(time.Hour))
				return nil
			})
		},
		"tx-now": func(ctx context.Context, key []byte) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				tx.Set(key, nil, kv.ExpireAt(tx.Now().Add(time.Hour)))
				return nil
			})
		},
		"tx-node-now": func(ctx context.Context, key []byte) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				tx.Set(key, nil, kv.ExpireAt(n.Now().Add(time.Hour)))
				return nil
			})
		},
		"snapshot": func(ctx context.Context, key []byte) error {
			var now time.Time
			err := n.Snapshot(ctx, key, func(tx *kv.ReadTx) error { now = tx.Now(); return nil })
			if err != nil {
				return err
			}
			return n.Set(ctx, key, nil, kv.ExpireAt(now.Add(time.Hour)))
		},
	}
}

// useWithoutTheTime makes a request of each kind that needs no time.
func useWithoutTheTime(t *testing.T, n *kv.Node, key []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	must(t, n.Set(ctx, key, []byte("0")))
	for _, id := range []kv.RequestID{n.NewRequestID(), kv.NewRequestID()} {
		_, err := n.Add(ctx, key, 1, kv.Once(id))
		must(t, err)
	}
	must(t, n.Transact(ctx, func(tx *kv.Tx) error {
		old, err := tx.Get(key)
		tx.Set(key, append(old, '!'))
		return err
	}))
	if it, err := n.Touch(ctx, key, time.Hour); err != nil || string(it.Value) != "2!" {
		t.Fatalf(`got %q and %v, want "2!"`, it.Value, err)
	}
}

// Two hosts start with clocks that disagree, and the third is down. Nobody can know the time.
func TestDisputeStopsOnlyWhatNeedsTheTime(t *testing.T) {
	for _, shift := range []time.Duration{year, to1970} {
		t.Run(fmt.Sprintf("%dd", shift/day), func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) { dispute(t, shift) })
		})
	}
}

func dispute(t *testing.T, shift time.Duration) {
	c, ctx := kvtest.NewHosts(t, 3), t.Context()
	must(t, c.Node(first).Set(ctx, []byte("before"), nil, kv.TTL(2*time.Hour)))
	time.Sleep(5 * time.Second) // the voters store the time
	agreed := c.Node(first).Now()
	cutPower(c, time.Hour)
	c.ShiftClock(first, shift)
	c.Start(first)
	c.Start(witness)
	c.Ready(first, witness)
	nodes := []*kv.Node{c.Node(first), c.Node(witness), c.Node(c.AddWorker())}

	if got := named(t, c.Node(witness), "clocks_disagree"); fmt.Sprint(got) != "[n1 n2]" {
		t.Errorf("got a dispute among %q, want n1 and n2", got)
	}
	var callers sync.WaitGroup
	for i, n := range nodes {
		s := n.Status().Clock
		if (s.Dispute-shift.Abs()).Abs() > time.Second || !strings.Contains(s.Unknown, "disagree") {
			t.Errorf("node %d: got %+v, want a dispute of %v", i, s, shift.Abs())
		}
		if now := n.Now(); now.Before(agreed) || time.Until(now) > time.Second {
			t.Errorf("node %d: got Now %v, want it from %v to %v", i, now, agreed, time.Now())
		}
		for name, need := range needsOfTheTime(n) {
			callers.Go(func() {
				if err := need(ctx, []byte("refused")); !errors.Is(err, kv.ErrTimeUnknown) ||
					!kv.Retryable(err) {
					t.Errorf("node %d, %s: got %v, want ErrTimeUnknown", i, name, err)
				}
			})
		}
	}
	time.Sleep(time.Second)
	for _, n := range nodes { // not even the key of those that wait is held
		useWithoutTheTime(t, n, []byte("refused"))
	}
	callers.Wait()

	for i, n := range nodes {
		for name, need := range needsOfTheTime(n) {
			callers.Go(func() {
				key := fmt.Appendf(nil, "%d/%s", i, name)
				err := need(ctx, key)
				it, _ := n.Lookup(ctx, key, kv.Linearizable())
				if left := time.Until(it.ExpiresAt); err != nil || (left-time.Hour).Abs() > time.Second {
					t.Errorf("%s: got %v, and an expiry in %v, want one in an hour", key, err, left)
				}
			})
		}
	}
	c.Start(third)
	callers.Wait()
	c.Settle()
	near(t, "Now", c.Node(first).Now(), time.Now())
	if got := named(t, c.Node(witness), "wrong_clock"); fmt.Sprint(got) != "[n1]" {
		t.Errorf("got wrong clocks on %q, want n1", got)
	}
	if _, err := c.Node(first).Get(ctx, []byte("before")); err != nil {
		t.Errorf("the entry from before the dispute is lost: %v", err)
	}
}

// Clocks that are right, or nearly so, make nothing wait on two of three hosts.
func TestTwoHostsKnowTheTime(t *testing.T) {
	for _, shift := range []time.Duration{0, 2 * time.Second} {
		kvtest.Bubble(t, func(t *testing.T) {
			c := kvtest.NewHosts(t, 3)
			cutPower(c, time.Hour)
			c.ShiftClock(first, shift)
			c.Start(first)
			c.Start(witness)
			c.Ready(first, witness)
			for _, n := range []*kv.Node{c.Node(first), c.Node(witness)} {
				for name, need := range needsOfTheTime(n) {
					ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
					if err := need(ctx, []byte(name)); err != nil {
						t.Errorf("%s, with clocks %v apart: %v", name, shift, err)
					}
					cancel()
				}
			}
		})
	}
}

// To a worker whose machine was paused, all clocks seem to jump ahead while it is cut off.
func TestWorkerThatWakesUp(t *testing.T) {
	const asleep, outage = 2 * time.Hour, 3 * time.Second
	for _, delay := range []time.Duration{0, 2 * outage} { // between Now and the write
		kvtest.Bubble(t, func(t *testing.T) {
			c, ctx, key := kvtest.NewHosts(t, 3), t.Context(), []byte("session")
			w := c.AddWorker()
			c.Settle()
			c.Network.Isolate(cluster.NodeID(kvtest.ID(w)))
			for i := range c.Len() {
				c.ShiftClock(i, asleep)
			}
			time.AfterFunc(outage, c.Network.Heal)

			n := c.Node(w)
			guess := n.Now()
			if got := n.Status().Clock.Unknown; !strings.Contains(got, "jumped") {
				t.Errorf("got the reason %q, want a jump", got)
			}
			time.Sleep(delay)
			err := n.Set(ctx, key, nil, kv.ExpireAt(guess.Add(time.Hour)))
			if !errors.Is(err, kv.ErrRecovering) {
				t.Fatalf("%v after Now: got %v, want ErrRecovering", delay, err)
			}
			must(t, n.Set(ctx, key, nil, kv.ExpireAt(n.Now().Add(time.Hour))))
			it, err := n.Lookup(ctx, key, kv.Linearizable())
			must(t, err)
			near(t, "the expiry", it.ExpiresAt, time.Now().Add(asleep+time.Hour))
		})
	}
}
