//go:build heavy

package scenario

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// A watch has delivered a part of a batch, and continues on a replica that lacks the batch. That
// replica is promoted by force. The watch reports the gap.
func TestWatchOfAPartThatWasDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithCoordinator(cluster.WithAutoFailover(false)), kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.LagTimeout, o.LinkTimeout = time.Second, 20*time.Second
		}))
		p, ctx := primary(t, c, 0), within(t, time.Hour)
		r := follow(t, c, 1, 0)
		must(t, p.Set(ctx, []byte("k"), []byte("0")))
		time.Sleep(time.Second)
		c.Network.Stall("n1", "n2")
		must(t, p.Set(ctx, []byte("a1"), []byte("1"), kv.AckLocal()))
		must(t, p.Set(ctx, []byte("a2"), []byte("1"), kv.AckLocal()))
		var b kv.Batch
		b.Set([]byte("{x}1"), []byte("1"))
		b.Set([]byte("{x}2"), []byte("1"))
		_, err := p.Write(ctx, &b)
		must(t, err)
		w := startWatch(t, p, "", kv.Start)
		synctest.Wait()
		seen, _ := w.stop()
		w = startWatch(t, r, "", seen[3].Position()) // the first half of the batch
		synctest.Wait()
		c.Kill(0)
		c.Network.Heal()
		_, err = r.Failover(ctx, kv.FailoverOptions{Force: true})
		must(t, err)
		for _, k := range []string{"b1", "b2", "b3", "b4", "b5"} {
			must(t, r.Set(ctx, []byte(k), []byte("2")))
		}
		synctest.Wait()
		got, err := w.stop()
		var gap *kv.GapError
		if !errors.As(err, &gap) {
			t.Errorf("%q, %v; want a GapError", eventTexts(got), err)
		}
	})
}

// A group gets a slot again that another one has owned since. The deletion of its old data does not
// reach the replica in time, and the call is repeated. It succeeds only when the replica has the
// deletion, too. So the old value does not come back with a failover.
func TestClearedSlotsStayEmpty(t *testing.T) {
	bothEngines(t, func(t *testing.T, opts ...kvtest.Option) {
		c := newCluster(t, 3, append(opts, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LagTimeout = time.Minute }))...)
		p, ctx := primary(t, c, 0), within(t, time.Hour)
		follow(t, c, 1, 0)
		o, k := c.Node(2), []byte("k")
		slots := cluster.Slots(cluster.KeySlot(k), cluster.KeySlot(k))
		must(t, p.Set(ctx, k, []byte("old")))
		must(t, p.ReleaseSlots(ctx, slots))
		_, err := o.AssignSlots(ctx, slots)
		must(t, err)
		must(t, o.Set(ctx, k, []byte("new")))
		must(t, o.Delete(ctx, k))
		must(t, o.ReleaseSlots(ctx, slots))
		time.Sleep(time.Second)
		c.Network.Stall("n1", "n2")
		for range 2 {
			if _, err := p.AssignSlots(within(t, time.Second), slots); err == nil {
				t.Error("the slots are assigned, and the replica holds old data of them")
			}
		}
		c.Network.Heal()
		_, err = p.AssignSlots(ctx, slots)
		must(t, err)
		c.Kill(0)
		_, err = c.Node(1).Failover(ctx, kv.FailoverOptions{})
		must(t, err)
		if v, err := c.Node(1).Get(ctx, k, kv.Linearizable()); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("%q, %v; want ErrNotFound", v, err)
		}
	})
}

// A condition is not met, and the primary cannot make sure of that in time. Nothing was written, and
// the error does not leave that open.
func TestRefusedConditionIsNotUnconfirmed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { o.LagTimeout = time.Minute }))
		p, ctx, k := primary(t, c, 0), within(t, time.Hour), []byte("k")
		follow(t, c, 1, 0)
		c.Network.Stall("n1", "n2")
		must(t, p.Set(ctx, k, []byte("v"), kv.AckLocal()))
		err := p.Set(within(t, time.Second), k, []byte("w"), kv.IfAbsent())
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kv.ErrUnconfirmed) {
			t.Errorf("%v, want DeadlineExceeded alone", err)
		}
	})
}
