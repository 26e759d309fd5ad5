//go:build heavy

package kvtest_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

const counter = "n"

func spread() kvtest.Option {
	return kvtest.WithHostOptions(func(_ int, o *kvhost.Options) { o.Spread = true })
}

// onHosts runs f on three hosts in virtual time, with the primary and the two others.
func onHosts(t *testing.T, f func(t *testing.T, c *kvtest.Hosts, primary, second, third int)) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		p := c.Primary([]byte(counter))
		f(t, c, p, (p+1)%3, (p+2)%3)
	})
}

// count adds one through a node, checks the sum, and returns how long that took.
func count(t *testing.T, n *kv.Node, want int64) time.Duration {
	t.Helper()
	began := time.Now()
	if got, err := n.Add(tc.Within(t, time.Minute), []byte(counter), 1); err != nil || got != want {
		t.Fatalf("through %s: %d, %v; want %d", n.Status().ID, got, err, want)
	}
	return time.Since(began)
}

func TestKilledHostHandsNothingOverAndKeepsItsData(t *testing.T) {
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, _ int) {
		count(t, c.Node(primary), 1)
		store := c.Node(primary).Status().StoreID
		c.Kill(primary)
		_, err := c.Node(primary).Get(t.Context(), []byte(counter))
		if !errors.Is(err, kv.ErrClosed) {
			t.Errorf("a read through the dead host: %v", err)
		}
		if took := count(t, c.Node(second), 2); took < cluster.DefaultLease/2 {
			t.Errorf("the next write took %v, so the dead host has released its lease", took)
		}
		for i := range 3 {
			c.Kill(i)
		}
		c.Restart(0, 1, 2)
		count(t, c.Node(primary), 3)
		if now := c.Node(primary).Status().StoreID; now != store {
			t.Errorf("the host came back with store %v, not %v", now, store)
		}
	})
}

// The only host must not acknowledge what its disk takes after the moment of its death.
func TestWriteUnderWayAtAKillIsNotAcknowledged(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, failed := kvtest.NewHosts(t, 1), make(chan error)
		n := c.Node(0)
		count(t, n, 1)
		c.SlowDisk(0, 100*time.Millisecond)
		go func() { failed <- n.Set(t.Context(), []byte(counter), []byte("7")) }()
		time.Sleep(50 * time.Millisecond)
		c.Kill(0)
		if err := <-failed; !errors.Is(err, kv.ErrUnconfirmed) {
			t.Errorf("the write ends with %v", err)
		}
		c.HealDisk(0)
		c.Restart(0)
		count(t, c.Node(0), 2)
	})
}

func TestRollingRestartHandsOver(t *testing.T) {
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, third int) {
		for round, i := range []int{primary, second, third} {
			c.Stop(i)
			other := c.Node((i + 1) % 3)
			g, _ := other.View().Owner(0)
			if g.Primary.IsZero() || g.Primary.Node.Host() == kvtest.ID(i) {
				t.Errorf("%s has stopped without a successor: %v", kvtest.ID(i), g)
			}
			count(t, other, int64(round+1))
			c.Restart(i)
		}
	})
}

func TestHostWithoutItsDiskGetsTheDataBack(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, _, _ int) {
		count(t, c.Node(primary), 1)
		store := c.Node(primary).Status().StoreID
		c.LoseDisk(primary)
		c.Restart(primary)
		if s := c.Node(primary).Status(); s.StoreID == store || s.Keys != 1 {
			t.Errorf("store %v (before: %v) has %d keys", s.StoreID, store, s.Keys)
		}
	})
}

func TestAddedHostTakesOverFromADrainedOne(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, _ int) {
		worker, added := c.AddWorker(), c.Add()
		count(t, c.Node(worker), 1)
		c.Drain(primary)
		c.Stop(primary)
		c.Kill(second) // the third has no majority unless the new host has a copy and a vote
		count(t, c.Node(added), 2)
		c.Kill(worker)
		c.Restart(worker)
		count(t, c.Node(worker), 3)
		if _, known := c.Node(added).View().Nodes[cluster.NodeID(kvtest.ID(worker))]; known {
			t.Error("the view lists the worker")
		}
	})
}

func TestLinkFaultsHaveOneDirection(t *testing.T) {
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, _, _ int) {
		const delay = 30 * time.Millisecond
		w := c.AddWorker()
		count(t, c.Node(w), 1)
		c.SlowLink(w, primary, delay)
		if took := count(t, c.Node(w), 2); took != delay {
			t.Errorf("a write over a link that is slow in one direction took %v", took)
		}
		c.HealLink(w, primary)
		// The request arrives and the answer does not.
		for i, harm := range []func(from, to int){
			c.DeadLink, func(from, to int) { c.LossyLink(from, to, 1) },
		} {
			key := fmt.Append(nil, "key", i)
			harm(primary, w)
			_, err := c.Node(w).Add(tc.Within(t, time.Second), key, 1)
			if _, absent := c.Node(primary).Get(t.Context(), key); absent != nil ||
				!errors.Is(err, kv.ErrUnconfirmed) {
				t.Errorf("fault %d: the write ends with %v, and a read with %v", i, err, absent)
			}
			c.Heal()
			count(t, c.Node(w), int64(3+i))
		}
	})
}

func TestSickDisks(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, _ int) {
		const delay = 40 * time.Millisecond
		c.SlowDisk(second, delay)
		if took := count(t, c.Node(primary), 1); took < delay {
			t.Errorf("a write beside a slow disk took %v", took)
		}

		c.HangDisk(second)
		err := c.Node(primary).Set(tc.Within(t, 5*delay), []byte("k"), nil)
		if !errors.Is(err, kv.ErrUnconfirmed) {
			t.Errorf("a write beside a hung disk: %v", err)
		}
		c.HealDisk(second)
		if took := count(t, c.Node(primary), 2); took >= delay {
			t.Errorf("after the disk was healed, a write took %v", took)
		}

		c.FillDisk(second, 0)
		time.Sleep(2 * time.Second)
		count(t, c.Node(primary), 3)
		synctest.Wait() // the write has not waited for a replica that was sidelined by then
		s := c.Node(second).Status()
		if s.State != replica.Failed || !errors.Is(s.Reason, kv.ErrDisk) {
			t.Errorf("the replica on a full disk is %v: %v", s.State, s.Reason)
		}
	})
}

// A hung disk holds the voter too. With another voter dead, nothing is decided.
func TestHungDiskStopsItsVoter(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, third int) {
		c.HangDisk(second)
		c.Kill(third)
		if err := c.Host(primary).Pause(t.Context()); err == nil {
			t.Error("one voter of three has decided")
		}
		c.HealDisk(second)
		tc.Must(t, c.Host(primary).Pause(t.Context()))
		c.HangDisk(primary) // the test must end all the same
	})
}

func TestStopOutlastsAHungDisk(t *testing.T) {
	testkit.Slow(t)
	onHosts(t, func(t *testing.T, c *kvtest.Hosts, primary, second, _ int) {
		count(t, c.Node(second), 1)
		c.HangDisk(primary)
		_ = c.Node(primary).Set(tc.Within(t, time.Millisecond), []byte("k"), nil)
		c.Stop(primary)
		count(t, c.Node(second), 2)
		c.HealDisk(primary)
		c.Restart(primary)
		count(t, c.Node(primary), 3)
	})
}

// A test must see what production sees, whichever way it has made its groups.
func TestWatchCoversAllGroups(t *testing.T) {
	testkit.Slow(t)
	for name, open := range map[string]func(*testing.T) *kv.Node{
		"hosts": func(t *testing.T) *kv.Node {
			other := kvtest.WithHostOptions(func(int, *kvhost.Options) {}) // must not undo the first
			return kvtest.NewHosts(t, 3, spread(), other).Node(0)
		},
		"split": func(t *testing.T) *kv.Node {
			return kvtest.NewGroup(t, 2, kvtest.Split(3)).Node(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			kvtest.Bubble(t, func(t *testing.T) {
				n, ctx := open(t), tc.Within(t, time.Minute)
				from, err := n.Position(ctx)
				tc.Must(t, err)
				keys := strings.Split("abcdefghij", "")
				for _, key := range keys {
					tc.Must(t, n.Set(ctx, []byte(key), nil))
				}
				var seen []string
				for e, err := range n.Watch(tc.Within(t, time.Second), nil, from) {
					if err == nil {
						seen = append(seen, string(e.Key))
					}
				}
				if slices.Sort(seen); !slices.Equal(seen, keys) || len(n.View().Groups) != 3 {
					t.Errorf("of %d groups, the watch shows %v", len(n.View().Groups), seen)
				}
			})
		})
	}
}

func TestArchiveGoesOnAfterAKill(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c, store := kvtest.NewHosts(t, 3), kvarchive.Dir(t.TempDir())
		ended := make(chan error, 2)
		archive := func(n *kv.Node) {
			ended <- kvarchive.Run(t.Context(), n, store, kvarchive.Options{})
		}
		go archive(c.Node(0))
		time.Sleep(time.Second)
		go archive(c.Node(1))
		c.Kill(0)
		count(t, c.Node(2), 1)
		written := time.Now()
		time.Sleep(25 * time.Second)
		m, err := kvarchive.Find(t.Context(), store, time.Now(), "")
		if tc.Must(t, err); m.Time.Before(written) {
			t.Errorf("the last cut is of %v, before the write at %v", m.Time, written)
		}
		tc.Must(t, kvarchive.Fetch(t.Context(), store, m, filepath.Join(t.TempDir(), "cut")))
		c.Kill(1)
		for range 2 {
			if err := <-ended; !errors.Is(err, kv.ErrClosed) {
				t.Errorf("the archive of a dead host ends with %v", err)
			}
		}
	})
}

func TestHostsInRealTime(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := kvtest.NewHosts(t, 3)
	count(t, c.Node(0), 1)
	primary := c.Primary([]byte(counter))
	c.Kill(primary)
	c.Restart(primary)
	count(t, c.Node(primary), 2)
}

// refusal is a test that records why it was ended.
type refusal struct {
	testing.TB
	end context.CancelCauseFunc
}

func (r refusal) Fatal(args ...any) { r.Fatalf("%s", fmt.Sprint(args...)) }

func (r refusal) Fatalf(format string, args ...any) {
	r.end(fmt.Errorf(format, args...))
	runtime.Goexit()
}

func (r refusal) Errorf(format string, args ...any) { r.end(fmt.Errorf(format, args...)) }

func TestSlipsEndTheTestAndSayWhy(t *testing.T) {
	for want, slip := range map[string]func(testing.TB){
		"at least one":       func(t testing.TB) { kvtest.NewHosts(t, 0) },
		"Spread":             func(t testing.TB) { kvtest.NewHosts(t, 3, kvtest.Split(2)) },
		"option of NewHosts": func(t testing.TB) { kvtest.NewGroup(t, 3, spread()) },
		"bring their own": func(t testing.TB) {
			kvtest.NewHosts(t, 3, kvtest.WithCoordinator(cluster.WithLease(time.Hour)))
		},
		"it is running": func(t testing.TB) { kvtest.NewHosts(t, 1).Start(0) },
		"nowhere to go": func(t testing.TB) { kvtest.NewHosts(t, 1).Drain(0) },
		"call HealDisk": func(t testing.TB) {
			c := kvtest.NewHosts(t, 1)
			c.HangDisk(0)
			c.Kill(0)
			c.Restart(0)
		},
	} {
		kvtest.Bubble(t, func(t *testing.T) {
			ctx, end := context.WithCancelCause(t.Context())
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				defer end(errors.New("the test goes on"))
				slip(refusal{t, end})
			}()
			if <-ended; !strings.Contains(context.Cause(ctx).Error(), want) {
				t.Errorf("%q is missing in: %v", want, context.Cause(ctx))
			}
		})
	}
}
