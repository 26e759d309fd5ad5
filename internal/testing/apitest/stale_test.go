//go:build heavy

package apitest

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// readsStale reads the only key, "k", in each way that takes Stale. All must end with want.
func readsStale(t *testing.T, n *kv.Node, age time.Duration, want error) (last error) {
	t.Helper()
	k, how := []byte("k"), kv.Stale(age)
	for name, read := range map[string]func(context.Context) (bool, error){
		"Get": func(ctx context.Context) (bool, error) {
			v, err := n.Get(ctx, k, how)
			return string(v) == "1", err
		},
		"GetMany": func(ctx context.Context) (bool, error) {
			items, err := n.GetMany(ctx, [][]byte{k}, how)
			return len(items) == 1 && string(items[0].Value) == "1", err
		},
		"Count": func(ctx context.Context) (bool, error) {
			count, err := n.Count(ctx, nil, how)
			return count == 1, err
		},
		"Scan": func(ctx context.Context) (bool, error) {
			for it, err := range n.Scan(ctx, nil, how) {
				return string(it.Value) == "1", err
			}
			return false, nil
		},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		found, err := read(ctx)
		cancel()
		if last = err; !errors.Is(err, want) || want == nil && !found {
			t.Errorf("%s with Stale(%v): found %v, error %v, want %v", name, age, found, err, want)
		}
	}
	return last
}

// quietPair returns a primary and a replica that hold "k", and have been idle for a minute.
func quietPair(t *testing.T, opts ...kvtest.Option) (c *kvtest.Cluster, p, r *kv.Node) {
	c = kvtest.NewGroup(t, 2, opts...)
	must(t, c.Node(0).Set(briefly(t), []byte("k"), []byte("1")))
	time.Sleep(time.Minute)
	return c, c.Node(0), c.Node(1)
}

// Nobody has read before the outage. Afterwards neither node reaches anybody.
func TestStaleThroughAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, r := quietPair(t)
		c.SetQuorum(false)
		c.Network.Isolate("n1")
		time.Sleep(time.Minute)
		c.WaitState(0, replica.Fenced)
		c.WaitState(1, replica.Stale)
		readsStale(t, p, 65*time.Second, nil)
		readsStale(t, r, 65*time.Second, nil)
		readsStale(t, p, 55*time.Second, kv.ErrFenced)
		err := readsStale(t, r, 55*time.Second, kv.ErrRecovering)
		if err == nil || !strings.Contains(err.Error(), "allow a greater age") {
			t.Errorf("the advice is: %v", err)
		}
	})
}

func TestStaleAtADeposedPrimary(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, r := quietPair(t)
		c.Network.Isolate("n1")
		c.CutCoordinator(0, true)
		_, err := r.Failover(t.Context(), kv.FailoverOptions{})
		must(t, err)
		c.CutCoordinator(0, false)
		c.WaitState(0, replica.Stale)
		must(t, r.Set(t.Context(), []byte("k"), []byte("2")))
		time.Sleep(time.Second)
		readsStale(t, p, time.Minute, nil)
		if v, err := p.Get(briefly(t), []byte("k"), kv.Stale(time.Second)); err == nil {
			t.Errorf("it answers %q, which was overwritten a second ago", v)
		}
	})
}

// Of the two clocks, the one that has run further counts.
func TestStaleWithoutALinkAfterASuspend(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var clocks [2]*clock.Skewed
		var setBack atomic.Int64
		c, _, r := quietPair(t, kvtest.WithOptions(func(i int, o *kv.Options) {
			clocks[i] = clock.NewSkewed(clock.New(), 1)
			testcluster.SetClock(o, clocks[i])
			testcluster.SetWall(o, func() time.Time {
				return time.Now().Add(-time.Duration(setBack.Load()))
			})
		}))
		c.SetQuorum(false)
		c.Kill(0)
		c.WaitState(1, replica.Stale)
		clocks[1].Freeze()
		time.Sleep(time.Minute)
		readsStale(t, r, 55*time.Second, kv.ErrRecovering)
		readsStale(t, r, 65*time.Second, nil)
		clocks[1].Jump(time.Minute)
		setBack.Store(int64(time.Hour))
		readsStale(t, r, 55*time.Second, kv.ErrRecovering)
	})
}

func TestStaleAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.OnDisk(),
			kvtest.WithCoordinator(cluster.WithAutoFailover(false)))
		p, r := primary(t, c, 0), follow(t, c, 1, 0)
		must(t, p.Set(briefly(t), []byte("k"), []byte("1")))
		readsStale(t, r, time.Hour, nil)
		c.Kill(0)
		c.Kill(1)
		c.Restart(1)
		if v, err := c.Node(1).Get(briefly(t), []byte("k"), kv.Stale(time.Hour)); err == nil ||
			strings.Contains(err.Error(), "greater age") {
			t.Errorf("the age is not known, and the answer is %q, %v", v, err)
		}
	})
}

// The replica hears from the coordinator that its group has a new slot, but never gets its data.
func TestStaleOfASlotThatCameLater(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, r := quietPair(t)
		k := []byte("later")
		slot := cluster.Slots(cluster.KeySlot(k), cluster.KeySlot(k))
		must(t, p.ReleaseSlots(t.Context(), slot))
		time.Sleep(time.Minute)
		c.Network.Isolate("n2")
		c.WaitState(1, replica.Stale)
		_, err := p.AssignSlots(t.Context(), slot)
		must(t, err)
		time.Sleep(time.Second)
		_, err = r.Get(briefly(t), k, kv.Stale(time.Hour))
		if !errors.Is(err, kv.ErrRecovering) || strings.Contains(err.Error(), "greater age") {
			t.Errorf("it knows nothing of the slot, and answers: %v", err)
		}
	})
}

// The forced member may hold writes that the former primary never had, as after a disk was put
// back.
func TestStaleAfterAForcedFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, p, r := quietPair(t)
		c.Network.Isolate("n2")
		must(t, p.Set(t.Context(), []byte("k"), []byte("1"))) // n2 leaves the in-sync set
		c.CutCoordinator(0, true)
		_, err := r.Failover(t.Context(), kv.FailoverOptions{Force: true})
		must(t, err)
		c.CutCoordinator(0, false)
		c.WaitState(0, replica.Stale)
		if v, err := p.Get(briefly(t), []byte("k"), kv.Stale(time.Hour)); err == nil {
			t.Errorf("it answers %q from a history that was given up", v)
		}
	})
}

// A busy host loses its link for a moment. That makes a read slower, and does not fail it.
func TestStaleWaitsForALinkThatWasJustLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _, r := quietPair(t)
		c.Network.Isolate("n2")
		c.WaitState(1, replica.Stale)
		time.AfterFunc(100*time.Millisecond, c.Network.Heal)
		_, err := r.Get(t.Context(), []byte("k"), kv.Stale(time.Millisecond))
		must(t, err)
		c.WaitState(1, replica.Following) // the read may have been answered just before
		c.Network.Isolate("n2")
		c.WaitState(1, replica.Stale)
		for _, most := range []time.Duration{5 * time.Second, 0} { // later reads fail at once
			began := time.Now()
			_, err = r.Get(t.Context(), []byte("k"), kv.Stale(time.Millisecond))
			if took := time.Since(began); !errors.Is(err, kv.ErrRecovering) || took > most {
				t.Errorf("after %v: %v", took, err)
			}
		}
	})
}
