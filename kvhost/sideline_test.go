//go:build heavy

package kvhost

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

type delayOf = map[string]time.Duration

// loaded are hosts that report the scheduling delays which the test sets.
type loaded struct {
	*hosts
	delays atomic.Pointer[delayOf]
	lags   atomic.Bool // starved replicas take starvedWait for an acknowledgement
}

type reporting struct {
	transport.Transport
	id string
	of *loaded
}

func (r reporting) Delays() cluster.Delays {
	all := *r.of.delays.Load()
	others := maps.Clone(all)
	delete(others, r.id)
	return cluster.Delays{Own: all[r.id], Hosts: others}
}

func (r reporting) Dial(
	ctx context.Context, to transport.Peer, p transport.Protocol,
) (transport.Stream, error) {
	stream, err := r.Transport.Dial(ctx, to, p)
	if err == nil && p == "replicate" {
		stream = lagging{stream, func() bool { return r.of.lags.Load() && r.Delays().Own > 0 }}
	}
	return stream, err
}

type lagging struct {
	transport.Stream
	lags func() bool
}

func (l lagging) Send(ctx context.Context, f transport.Frame) error {
	if l.lags() && !sleep(ctx, starvedWait) {
		return ctx.Err()
	}
	return l.Stream.Send(ctx, f)
}

func withLoadedHosts(t *testing.T, adjust func(*Options), f func(*loaded)) {
	withHosts(t, func(hosts *hosts) {
		c := &loaded{hosts: hosts}
		if c.set(nil); adjust != nil {
			c.adjust = adjust
		}
		defer c.set(nil)
		for _, id := range []string{"a", "b", "c"} {
			o := c.options(id)
			c.open(o, func(quiet transport.Transport) transport.Transport {
				return reporting{quiet, id, c}
			})
		}
		c.finds("a", allIsWell)
		c.until("each host sees all three in sync", func() bool {
			return len(c.group("a").InSync())+len(c.group("b").InSync())+
				len(c.group("c").InSync()) == 9
		})
		f(c)
	})
}

func (c *loaded) set(d delayOf) { c.delays.Store(&d) }

// lasts sets the delays, and lets time pass.
func (c *loaded) lasts(length time.Duration, d delayOf) {
	c.set(d)
	time.Sleep(length)
}

func (c *loaded) group(id string) cluster.Group {
	g, _ := c.up[id].Node().View().GroupOf(cluster.NodeID(id))
	return g
}

// inSync checks the primary, which comes first, and the in-sync set.
func (c *loaded) inSync(want ...string) {
	c.Helper()
	g := c.group(want[0])
	var got []string
	for _, m := range g.InSync() {
		got = append(got, string(m.Node))
	}
	if string(g.Primary.Node) != want[0] || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		c.Fatalf("%s leads %v, want %v", g.Primary.Node, got, want)
	}
}

func TestStarvedReplicaIsSidelined(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		primary, other, slow := c.roles()
		c.lasts(3*time.Second, delayOf{slow: starvedDelay})
		c.count(slow, 1)
		c.inSync(primary, other)
		must(c.T, c.up[slow].unready())
		c.finds(primary, "Verdict:watch .*InSync:false.*Kind:sick_cpu.*sidelined")

		version, syncs := c.group(primary).Version, c.status(slow).SyncsDone
		for i := range int64(2) { // bursts
			c.lasts(5*time.Second, nil)
			c.count(primary, 2+i)
			c.lasts(time.Second, delayOf{slow: starvedDelay})
		}
		if s := c.status(slow); c.group(primary).Version != version || s.SyncsDone != syncs ||
			s.LSN != c.status(primary).LSN || s.Flaps != 0 {
			c.Errorf("the group has changed, or the replica has not simply followed: %+v", s)
		}
		c.lasts(11*time.Second, nil)
		c.inSync(primary, other, slow)
	})
}

func TestSidelinedReplicaStandsIn(t *testing.T) {
	withLoadedHosts(t, nil, func(c *loaded) {
		primary, other, slow := c.roles()
		c.lasts(3*time.Second, delayOf{slow: 120 * time.Millisecond})
		c.inSync(primary, other)
		c.lags.Store(true)
		if err := c.up[primary].Node().Set(c.within(time.Second), []byte("k"), nil); err != nil {
			c.Fatalf("a write waits for the sidelined replica: %v", err)
		}
		c.kill(other)
		for v := range c.up[primary].Coordinator().Watch(c.within(time.Minute)) {
			g, _ := v.GroupOf(cluster.NodeID(primary))
			if m, _ := g.Member(cluster.NodeID(other)); len(g.InSync()) < 2 {
				c.Fatal("the primary is alone in the set")
			} else if !m.InSync {
				break
			}
		}
		c.lags.Store(false) // two such acknowledgements in a row take longer than LagTimeout
		c.count(primary, 1)
		c.inSync(primary, slow)
	})
}

func TestBusyHostsChangeNothing(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		primary, other, slow := c.roles()
		version := c.group(primary).Version
		c.lasts(1500*time.Millisecond, delayOf{slow: time.Second})
		c.lasts(5*time.Second,
			delayOf{slow: time.Second, primary: 60 * time.Millisecond, other: starvedDelay})
		c.lasts(time.Second, nil)
		c.lasts(2500*time.Millisecond, delayOf{primary: starvedDelay})
		c.lasts(5*time.Second,
			delayOf{primary: time.Second, slow: 60 * time.Millisecond,
				other: 60 * time.Millisecond})
		if g := c.group(primary); g.Version != version {
			c.Fatalf("the group has changed: %+v", g)
		}
		c.lasts(3*time.Second, delayOf{slow: starvedDelay})
		c.inSync(primary, other)
		c.lasts(time.Second,
			delayOf{slow: starvedDelay, primary: starvedDelay, other: starvedDelay})
		time.Sleep(500 * time.Millisecond)
		c.inSync(primary, other, slow)
	})
}

func TestStarvedPrimaryHandsOverOnce(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		slow, second, third := c.roles()
		c.lasts(4500*time.Millisecond, delayOf{slow: starvedDelay})
		c.count(slow, 1)
		if c.status(third).CanWrite {
			second, third = third, second
		}
		c.inSync(second, third)
		r, err := kvhttp.Survey(c.Context(), c.up[second].Node())
		if must(c.T, err); len(r.Events) != 1 || r.Events[0].Kind != "handover" {
			c.Errorf("%+v", r.Events)
		}
		c.lasts(15*time.Second, delayOf{second: starvedDelay}) // the load follows the role
		c.inSync(second, third, slow)
	})
}

// A hand-over needs the voters' leader, so the two roles must not move at the same moment.
func TestStarvedPrimaryHandsOverBeforeItsVoter(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		leader := func() string { return c.up["a"].Coordinator().Status().Leader }
		slow := leader()
		if primary, _, _ := c.roles(); primary != slow {
			must(c.T, c.up[primary].Node().HandOver(c.within(time.Minute), slow))
			time.Sleep(time.Second)
		}
		c.set(delayOf{slow: starvedDelay})
		var longest time.Duration
		for c.group(slow).Primary.Node.Host() == slow {
			began := time.Now()
			must(c.T, c.up[slow].Node().Set(c.within(time.Minute), []byte("k"), nil))
			longest = max(longest, time.Since(began))
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)
		if leader() != slow || longest > 100*time.Millisecond {
			c.Errorf("%s leads the voters, and a write took %v", leader(), longest)
		}
		c.until("another voter leads", func() bool { return leader() != slow && leader() != "" })
	})
}

func TestStarvedHostIsGivenNoGroupBack(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, func(o *Options) { o.Spread = true }, func(c *loaded) {
		c.lasts(5*time.Second, delayOf{"a": starvedDelay})
		c.lasts(15*time.Second, nil)
		if leadsAny(c.up["b"].Node().View(), "a") {
			c.Error("a leads a group")
		}
		c.finds("b", "InSync:true")
	})
}

// The primary may close right after its hand-over. So its successor must know whom to recall.
func TestSidelinedReplicaOutlastsAHandOver(t *testing.T) {
	testkit.Slow(t)
	withLoadedHosts(t, nil, func(c *loaded) {
		primary, other, slow := c.roles()
		// A starved host that leads the voters gives that up after 6 s. A hand-over at the same
		// moment would have to wait for a lease.
		c.lasts(8*time.Second, delayOf{slow: starvedDelay})
		must(c.T, c.up[primary].Node().HandOver(c.within(time.Minute), other))
		time.Sleep(time.Second)
		c.inSync(other, primary)
		c.lasts(11*time.Second, nil)
		c.inSync(other, primary, slow)
	})
}

func TestCloseBesideASidelinedReplicaIsNoPause(t *testing.T) {
	withLoadedHosts(t, nil, func(c *loaded) {
		primary, other, slow := c.roles()
		c.lasts(3*time.Second, delayOf{slow: starvedDelay})
		must(c.T, c.up[other].Close())
		began := time.Now()
		must(c.T, c.up[primary].Node().Set(c.within(time.Minute), []byte("k"), nil))
		if took := time.Since(began); took > 300*time.Millisecond {
			c.Errorf("the write took %v", took)
		}
	})
}
