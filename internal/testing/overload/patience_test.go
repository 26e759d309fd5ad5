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

const patience = 10 * time.Second // of a host

type countingWrite func(ctx context.Context, n *kv.Node, key []byte) error

// writesWithReceipts each raise a counter by one.
func writesWithReceipts() map[string]countingWrite {
	return map[string]countingWrite{
		"Add": func(ctx context.Context, n *kv.Node, key []byte) error {
			_, err := n.Add(ctx, key, 1)
			return err
		},
		"Transact": func(ctx context.Context, n *kv.Node, key []byte) error {
			return n.Transact(ctx, func(tx *kv.Tx) error {
				tx.Add(key, 1)
				return nil
			})
		},
		"Commit": func(ctx context.Context, n *kv.Node, key []byte) error {
			tx, err := n.Begin(ctx)
			if err != nil {
				return err
			}
			tx.Add(key, 1)
			return tx.Commit()
		},
		"Update": func(ctx context.Context, n *kv.Node, key []byte) error {
			_, err := n.Update(ctx, key, func(old kv.Item, b *kv.Batch) error {
				b.Set(key, append(old.Value, '1'))
				return nil
			})
			return err
		},
	}
}

func cutOff(c *kvtest.Hosts, host int) {
	for other := range c.Len() {
		if other != host {
			c.DeadLink(host, other)
			c.DeadLink(other, host)
		}
	}
}

// The primary's host loses its network while writes are under way there.
func TestWriteOnAHostThatIsCutOffEndsAfterPatience(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, 0, func(t *testing.T, c *kvtest.Hosts, primary, _ *kv.Node) {
		cutOff(c, c.Primary(hot))
		began := time.Now()
		var calls sync.WaitGroup
		far, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var certain, unknown []string
		for name, write := range writesWithReceipts() {
			certain = append(certain, name+" with a deadline")
			unknown = append(unknown, name)
			calls.Go(func() {
				err := write(t.Context(), primary, []byte(name))
				took := time.Since(began)
				if !errors.Is(err, kv.ErrUnconfirmed) || errors.Is(err, kv.ErrVersionGone) ||
					took < patience || took > patience*3/2 {
					t.Errorf("%s got %v after %v", name, err, took)
				}
			})
			calls.Go(func() {
				if err := write(far, primary, []byte(name+" with a deadline")); err != nil {
					t.Errorf("%s with a deadline got %v", name, err)
				}
			})
		}
		certain = append(certain, "Once")
		calls.Go(func() {
			_, err := primary.Add(t.Context(), []byte("Once"), 1, kv.Once(primary.NewRequestID()))
			if err != nil {
				t.Errorf("a write with Once got %v", err)
			}
		})
		time.Sleep(4 * patience)
		c.Heal()
		calls.Wait()
		c.Settle()
		for i, key := range append(certain, unknown...) {
			got, err := primary.Get(t.Context(), []byte(key))
			if string(got) != "1" && (i < len(certain) || !errors.Is(err, kv.ErrNotFound)) {
				t.Errorf("the counter of %s is %q: %v", key, got, err)
			}
		}
	})
}

// The caller's host loses its network at each step of a commit in two phases.
func TestCommitAcrossGroupsEndsAfterPatience(t *testing.T) {
	testkit.Slow(t)
	const roundTrip = 10 * time.Millisecond
	kvtest.Bubble(t, func(t *testing.T) {
		c := newHosts(t, true, 0)
		keyOn := func(host int) []byte {
			for i := 0; ; i++ {
				if key := fmt.Append(nil, "key", i); c.Primary(key) == host {
					return key
				}
			}
		}
		a, b := keyOn(0), keyOn(1)
		worker := c.AddWorker()
		c.Ready(worker)
		n := c.Node(worker)
		transfer := func() error {
			return n.Transact(t.Context(), func(tx *kv.Tx) error {
				tx.Add(a, 1)
				tx.Add(b, 1)
				return nil
			})
		}
		must(t, transfer()) // it dials both hosts
		distantLinks(c, roundTrip)

		// One call begins in each quarter of a round trip, so the cut meets every step.
		const count = 32
		ends := make(chan error, count)
		for range count {
			go func() { ends <- transfer() }()
			time.Sleep(roundTrip / 4)
		}
		cutOff(c, worker)
		time.Sleep(3 * patience)
		if len(ends) < count {
			t.Errorf("%d of %d calls still wait", count-len(ends), count)
		}
		c.Heal()
		least, most := int64(1), int64(1)
		for range count {
			if err := <-ends; err == nil {
				least, most = least+1, most+1
			} else if errors.Is(err, kv.ErrUnconfirmed) {
				most++
			}
		}
		sumA, err := c.Node(0).Add(t.Context(), a, 0)
		must(t, err)
		sumB, err := c.Node(0).Add(t.Context(), b, 0)
		must(t, err)
		if sumA != sumB || sumA < least || sumA > most || least == most {
			t.Errorf("the counters are %d and %d; %d calls are certain, and %d may have happened",
				sumA, sumB, least, most)
		}
	})
}
