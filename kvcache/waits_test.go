//go:build heavy

package kvcache_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// The primary's own callers win every claim, and their loads store nothing.
func TestWaitersDoNotStarve(t *testing.T) {
	const takes = 150 * time.Millisecond
	for name, failure := range map[string]error{
		"row changes": nil, "no such row": kv.ErrNotFound, "source fails": errPlanned,
	} {
		bubble(t, func(t *testing.T) {
			g := kvtest.NewGroup(t, 2)
			g.Network.Delay("n1", "n2", time.Millisecond)
			near, far := open(t, g.Node(0), options{}), open(t, g.Node(1), options{})
			load := func(context.Context) (int, error) { time.Sleep(takes); return 1, failure }
			busy, stop := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() {
				for busy.Err() == nil {
					_, _ = near.Get(busy, "k", func(ctx context.Context) (int, error) {
						if failure == nil {
							defer near.Delete(ctx, "k")
						}
						return load(ctx)
					})
				}
			})
			for range 5 {
				if _, err := far.Get(within(t, 4*takes), "k", load); !errors.Is(err, failure) {
					t.Errorf("%s: %v", name, err)
				}
			}
			stop()
			wg.Wait()
		})
	}
}

// The claim is as release 532478a writes it, with a longer LoadTimeout.
func TestWaitEndsAfterLoadTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := kvtest.NewGroup(t, 1).Node(0)
		claim := []byte("\x03ABCDEFGHIJKLMNOPQRSTUVWXYZ")
		must(t, n.Set(t.Context(), []byte("c:k"), claim, kv.TTL(time.Hour)))
		c := open(t, n, options{})
		if d := took(func() { wantValue(t, c, "k", gives(1), 1) }); d/time.Second != 10 {
			t.Errorf("Get has taken %v, want LoadTimeout", d)
		}
	})
}

func took(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// wantNoWait fails unless misses of keys with a prefix are answered at once.
func wantNoWait(t *testing.T, c *cache, prefix string) {
	t.Helper()
	for i := range 5 {
		if d := took(func() { wantValue(t, c, fmt.Sprint(prefix, i), gives(1), 1) }); d > 0 {
			t.Errorf("miss %d has waited for %v", i, d)
		}
		time.Sleep(700 * time.Millisecond)
	}
}

// wantStored fails unless the cache uses the store for a new key.
func wantStored(t *testing.T, c *cache, key string) {
	t.Helper()
	wantValue(t, c, key, gives(1), 1)
	wantValue(t, c, key, gives(2), 1)
}

func TestOutageOfOneGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := twoGroups(t)
		c := open(t, g.Node(4), options{})
		wantStored(t, c, "{b}before")
		g.Network.Hang("n1", "n5")
		if _, err := c.Get(within(t, 500*time.Millisecond), "{b}", gives(1)); err != nil {
			t.Errorf("the first miss: %v", err)
		}
		wantNoWait(t, c, "{b}")
		wantStored(t, c, "{a}")
		g.Network.Heal()
		time.Sleep(10 * time.Second)
		wantStored(t, c, "{b}after")
	})
}

func TestOutageOfWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := kvtest.NewGroup(t, 2)
		c := open(t, g.Node(0), options{})
		wantStored(t, c, "hit")
		testcluster.Settle(t, g)
		g.Network.Stall("n1", "n2") // a write waits for the replica
		wantValue(t, c, "first", gives(1), 1)
		synctest.Wait()
		wantValue(t, c, "hit", gives(2), 1)
		if d := took(func() { wantValue(t, c, "second", gives(1), 1) }); d > 0 {
			t.Errorf("the second miss has waited for %v", d)
		}
		g.Network.Heal()
		time.Sleep(10 * time.Second)
		wantStored(t, c, "after")
	})
}
