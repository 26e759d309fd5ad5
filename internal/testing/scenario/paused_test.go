//go:build heavy

package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// A primary is stopped for longer than its lease. Another node takes over, and a key is overwritten
// there. When the first primary continues, requests are waiting for it, and it has had no time to
// notice the change. Some requests are its own, others come from a node that has not heard of the
// change either. None is answered with the old value, and none fails.
func TestPausedPrimaryAnswersNothingOld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stopped := clock.NewSkewed(clock.New(), 1)
		c := newCluster(t, 4, kvtest.WithCoordinator(cluster.WithAutoFailover(true)), kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				testcluster.SetClock(o, stopped)
			}
		}))
		p, late := primary(t, c, 0), c.Node(3)
		follow(t, c, 1, 0)
		inSync(t, c, 1)
		k, ctx := []byte("k"), within(t, time.Hour)
		var old kv.Version
		must(t, p.Set(ctx, k, []byte("old"), kv.WriteVersion(&old)))
		if v, err := late.Get(ctx, k); err != nil || string(v) != "old" {
			t.Fatalf("before the pause: %q, %v; want the old value", v, err)
		}

		stopped.Freeze() // no time passes for the node, so its lease holds
		c.CutCoordinator(0, true)
		c.CutCoordinator(3, true)
		c.Network.Partition("n1", "n2")
		c.Network.Partition("n2", "n1")
		c.WaitState(1, replica.Primary)
		must(t, c.Node(1).Set(ctx, k, []byte("new")))

		stopped.SetRate(1)
		stopped.Jump(time.Hour)
		scan := func(n *kv.Node, opts ...kv.ScanOption) (string, error) {
			for it, err := range n.Scan(ctx, k, opts...) {
				return string(it.Value), err
			}
			return "nothing", nil
		}
		type answer struct {
			what, value string
			err         error
		}
		answers := make(chan answer, 20)
		for name, n := range map[string]*kv.Node{"itself": p, "forwarded": late} {
			for what, ask := range map[string]func() (string, error){
				"Get":       func() (string, error) { v, err := n.Get(ctx, k); return string(v), err },
				"AppendGet": func() (string, error) { v, err := n.AppendGet(ctx, nil, k); return string(v), err },
				"AtLeast":   func() (string, error) { v, err := n.Get(ctx, k, kv.AtLeast(old)); return string(v), err },
				"Lookup":    func() (string, error) { it, err := n.Lookup(ctx, k); return string(it.Value), err },
				"Scan":      func() (string, error) { return scan(n) },
				"InSlot":    func() (string, error) { return scan(n, kv.InSlot(cluster.KeySlot(k)), kv.Limit(1)) },
			} {
				go func() {
					v, err := ask()
					answers <- answer{name + ", " + what, v, err}
				}()
			}
		}
		synctest.Wait()
		for len(answers) > 0 {
			a := <-answers
			t.Errorf("%s: answered without a lease: %q, %v", a.what, a.value, a.err)
		}
		if t.Failed() {
			return
		}
		c.Network.Heal()
		c.CutCoordinator(0, false)
		c.CutCoordinator(3, false)
		for range 12 {
			a := <-answers
			// The node is a replica now, so AtLeast may return the old value.
			if atLeast := strings.HasSuffix(a.what, "AtLeast") && a.value == "old"; a.err != nil || (a.value != "new" && !atLeast) {
				t.Errorf("%s: %q, %v; want the new value", a.what, a.value, a.err)
			}
		}
	})
}

// A primary is stopped for longer than its lease, and nobody takes over. Reads wait for the next
// lease, and nothing else changes.
func TestPausedPrimaryGoesOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stopped := clock.NewSkewed(clock.New(), 1)
		c := newCluster(t, 1, kvtest.WithOptions(func(_ int, o *kv.Options) { testcluster.SetClock(o, stopped) }))
		p, k := primary(t, c, 0), []byte("k")
		must(t, p.Set(t.Context(), k, []byte("v")))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		synctest.Wait()
		for i := range 10 {
			stopped.Jump(time.Hour)
			begun := time.Now()
			var opts []kv.ReadOption
			if i%2 == 1 {
				opts = append(opts, kv.Linearizable())
			}
			if v, err := p.Get(ctx, k, opts...); err != nil || string(v) != "v" {
				t.Fatalf("try %d: %q, %v", i, v, err)
			}
			if time.Since(begun) == 0 {
				t.Fatal("answered without a lease")
			}
			synctest.Wait()
		}
	})
}

// A primary was stopped for longer than its lease, so a forced failover may have dropped records of
// its log. A watch yields them only when the primary has its next lease.
func TestPausedPrimaryShowsAWatchNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stopped := clock.NewSkewed(clock.New(), 1)
		c := newCluster(t, 1, kvtest.WithOptions(func(_ int, o *kv.Options) { testcluster.SetClock(o, stopped) }))
		p := primary(t, c, 0)
		must(t, p.Set(t.Context(), []byte("k"), []byte("v")))
		synctest.Wait()
		stopped.Jump(time.Hour)
		begun := time.Now()
		for e, err := range p.Watch(within(t, time.Hour), nil, kv.Start) {
			if err != nil || string(e.Value) != "v" || time.Since(begun) == 0 {
				t.Fatalf("after %v: %+v, %v; want the record, but not before the next lease", time.Since(begun), e, err)
			}
			break
		}
	})
}

// A primary that was stopped is asked for a version that comes from the node that has taken over.
// It does not say that a failover has dropped that version, but asks the new primary.
func TestPausedPrimaryIsAskedForALaterVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stopped := clock.NewSkewed(clock.New(), 1)
		c := newCluster(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(true)), kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				testcluster.SetClock(o, stopped)
			}
		}))
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		inSync(t, c, 1)
		k, ctx := []byte("k"), within(t, time.Hour)
		must(t, p.Set(ctx, k, []byte("old")))
		stopped.Freeze()
		c.CutCoordinator(0, true)
		c.Network.Partition("n1", "n2")
		c.Network.Partition("n2", "n1")
		c.WaitState(1, replica.Primary)
		var v kv.Version
		must(t, c.Node(1).Set(ctx, k, []byte("new"), kv.WriteVersion(&v)))
		stopped.SetRate(1)
		stopped.Jump(time.Hour)
		time.AfterFunc(time.Second, func() { c.Network.Heal(); c.CutCoordinator(0, false) })
		if got, err := p.Get(ctx, k, kv.AtLeast(v)); err != nil || string(got) != "new" {
			t.Errorf("%q, %v; want the new value", got, err)
		}
		for it, err := range p.Scan(ctx, k, kv.AtLeast(v)) {
			if err != nil || string(it.Value) != "new" {
				t.Errorf("a scan yields %q, %v; want the new value", it.Value, err)
			}
		}
	})
}

// A former primary holds records that were never acknowledged, and more of them than the new
// primary has. While it copies what it lacks, it is asked for a version of the new primary.
func TestFormerPrimaryIsAskedForALaterVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)), kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.SyncBytesPerSecond = 64 << 10
		}))
		ctx, k := within(t, time.Hour), []byte("k")
		for i := range c.Len() {
			must(t, c.Node(i).Join(ctx, "g"))
		}
		write := func(opts ...kv.WriteOption) {
			for i := range 40 {
				must(t, c.Node(0).Set(ctx, fmt.Append(nil, "large-", i), make([]byte, 32<<10), opts...))
			}
		}
		write()
		c.Network.Isolate("n1")
		c.CutCoordinator(0, true)
		write(kv.AckLocal())
		time.Sleep(time.Minute)
		var v kv.Version
		must(t, c.Node(1).Set(ctx, k, []byte("new"), kv.WriteVersion(&v)))
		c.Network.Heal()
		c.CutCoordinator(0, false)
		for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(100 * time.Millisecond) {
			if got, err := c.Node(0).Get(ctx, k, kv.AtLeast(v)); err != nil || string(got) != "new" {
				t.Fatalf("%v after the node is back: %q, %v; want the new value", time.Since(began), got, err)
			}
		}
	})
}

// A failover has dropped a version, and the new reign has written less than the old one. A replica
// says at once that the version is gone.
func TestReplicaIsAskedForADroppedVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)))
		ctx, k := within(t, time.Hour), []byte("k")
		for i := range c.Len() {
			must(t, c.Node(i).Join(ctx, "g"))
		}
		c.Network.Isolate("n1")
		c.CutCoordinator(0, true)
		var v kv.Version
		for range 10 {
			must(t, c.Node(0).Set(ctx, k, []byte("old"), kv.AckLocal(), kv.WriteVersion(&v)))
		}
		time.Sleep(time.Minute)
		must(t, c.Node(1).Set(ctx, k, []byte("new")))
		time.Sleep(time.Second)
		for i := 1; i < c.Len(); i++ {
			if _, err := c.Node(i).Get(within(t, time.Second), k, kv.AtLeast(v)); !errors.Is(err, kv.ErrVersionGone) {
				t.Errorf("%s: %v, want ErrVersionGone", kvtest.ID(i), err)
			}
		}
	})
}
