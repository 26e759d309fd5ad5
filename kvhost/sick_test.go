//go:build heavy

package kvhost_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// The liveness runs of the simulation try all faults at random. These tests say what exactly a
// user gets, and when.

var sickKey = []byte("k")

// ward is three hosts that a test makes sick.
type ward struct {
	*kvtest.Hosts
	t *testing.T
}

func inWard(t *testing.T, adjust func(int, *kvhost.Options), f func(*testing.T, ward)) {
	kvtest.Bubble(t, func(t *testing.T) {
		f(t, ward{kvtest.NewHosts(t, 3, kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
			if adjust != nil {
				adjust(i, o)
			}
		})), t})
	})
}

// write writes through a host for a while. It returns the longest time that a write took, and the
// time of the last one.
func (w ward) write(through int, length time.Duration) (longest, last time.Duration) {
	w.t.Helper()
	for began := time.Now(); time.Since(began) < length; {
		// In virtual time, each look of the primary could otherwise fall on the very instant at
		// which a write begins. The healthy replica then seems to lag too, or not, as the
		// goroutines run. Any write that waits for a timer ends in step with the looks again.
		time.Sleep(time.Microsecond)
		asked := time.Now()
		err := w.Node(through).Set(w.t.Context(), sickKey, nil)
		if err != nil && !errors.Is(err, kv.ErrUnconfirmed) {
			w.t.Fatal(err)
		}
		last = time.Since(asked)
		if longest = max(longest, last); last < time.Millisecond {
			time.Sleep(100 * time.Millisecond)
		}
	}
	return longest, last
}

func (w ward) group(seenBy int) cluster.Group {
	g, _ := w.Node(seenBy).View().Owner(cluster.KeySlot(sickKey))
	return g
}

// has checks why a member is sidelined. Well stands for in sync.
func (w ward) has(i int, want cluster.Ailment) {
	w.t.Helper()
	g := w.group((i + 1) % 3)
	m, _ := g.Member(cluster.NodeID(kvtest.ID(i)))
	if m.Health.Sidelined != want || m.InSync != (want == cluster.Well) {
		w.t.Fatalf("%s should be %v in %v", m.Node, want, g)
	}
}

func (w ward) leader(seenBy int) int {
	id := w.Host(seenBy).Coordinator().Status().Leader
	return slices.Index([]string{kvtest.ID(0), kvtest.ID(1), kvtest.ID(2)}, id)
}

// apart returns the primary, the voters' leader and the third host.
func (w ward) apart() (primary, leader, third int) {
	if leader = w.leader(0); w.Primary(sickKey) == leader {
		if err := w.Node(leader).HandOver(w.t.Context(), ""); err != nil {
			w.t.Fatal(err)
		}
	}
	primary = w.Primary(sickKey)
	return primary, leader, 3 - primary - leader
}

func (w ward) isReady(i int) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Millisecond)
	defer cancel()
	return w.Host(i).Ready(ctx) == nil
}

// A rolling update goes on beside a slow replica, which can stand in, and stops at a hung one. In
// an idle group the replica returns only once its disk has proved to be well.
func TestSidelinedHostIsReadyWhileItFollows(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, _, sick := w.apart()
		w.SlowDisk(sick, 50*time.Millisecond)
		if _, last := w.write(primary, 2*time.Second); last > 0 {
			t.Errorf("a write still takes %v", last)
		}
		time.Sleep(12 * time.Second)
		if w.has(sick, cluster.SlowDisk); !w.isReady(sick) {
			t.Error("the slow host is not ready")
		}
		w.HangDisk(sick)
		w.write(primary, 2*time.Second)
		if w.has(sick, cluster.HungDisk); w.isReady(sick) {
			t.Error("the hung host is ready")
		}
		began := time.Now()
		_, err := w.Node(sick).Get(t.Context(), sickKey, kv.Stale(time.Millisecond))
		if took := time.Since(began); err != nil || took > 0 {
			t.Errorf("a fresh read through the hung host: %v after %v", err, took)
		}
		w.HealDisk(sick)
		time.Sleep(17 * time.Second)
		w.has(sick, cluster.Well)
	})
}

func TestKeepSlowReplicas(t *testing.T) {
	testkit.Slow(t)
	keep := func(_ int, o *kvhost.Options) { o.KeepSlowReplicas = true }
	inWard(t, keep, func(t *testing.T, w ward) {
		primary, _, sick := w.apart()
		w.SlowDisk(sick, 700*time.Millisecond)
		w.write(primary, 6*time.Second)
		w.has(sick, cluster.Well)
	})
}

func TestSlowLeaderHandsTheLeadOver(t *testing.T) {
	testkit.Slow(t)
	for _, flush := range []time.Duration{150 * time.Millisecond, 2 * time.Second} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, sick, _ := w.apart()
			epoch := w.group(primary).Epoch
			w.SlowDisk(sick, flush)
			longest, last := w.write(primary, 4*time.Second)
			if w.leader(primary) == sick || longest > 1200*time.Millisecond || last > 0 ||
				w.group(primary).Epoch != epoch {
				t.Errorf("%v: writes took up to %v, the last %v; the leader is %d; %v",
					flush, longest, last, w.leader(primary), w.group(primary))
			}
		})
	}
}

// A follower's disk is better although the way to it takes longer than the leader's flush.
func TestSlowLeaderHandsTheLeadToAnotherRegion(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, _, _ := w.apart()
		for i := range 3 {
			w.SlowLink(i, (i+1)%3, 75*time.Millisecond)
			w.SlowLink(i, (i+2)%3, 75*time.Millisecond)
		}
		w.write(primary, 4*time.Second)
		sick := w.leader(primary)
		w.SlowDisk(sick, 130*time.Millisecond)
		if w.write(primary, 8*time.Second); w.leader(primary) == sick {
			t.Error("the voter with the slow disk still leads")
		}
	})
}

// Every renewal of a lease would cross the leader's slow links twice.
func TestFarLeaderHandsTheLeadOver(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, sick, third := w.apart()
		slow := func(a, b int) {
			w.SlowLink(a, b, 100*time.Millisecond)
			w.SlowLink(b, a, 100*time.Millisecond)
		}
		slow(sick, primary)
		slow(sick, third)
		w.write(primary, 4*time.Second)
		if w.leader(primary) == sick {
			t.Fatal("the far voter still leads")
		}
		slow(primary, third) // now no voter is nearer than another
		term := w.Host(primary).Coordinator().Status().Term
		w.write(primary, 10*time.Second)
		if now := w.Host(primary).Coordinator().Status().Term; now != term {
			t.Errorf("term %d has become %d", term, now)
		}
	})
}

// A failover would leave only the leader's host in sync. If that host is the sick one, and takes no
// new connections, the group could not get a second copy again.
func TestLeaderThatMissesThePrimaryAsksAnotherVoter(t *testing.T) {
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, sick, third := w.apart()
		w.SlowDisk(third, 50*time.Millisecond)
		w.write(primary, 2*time.Second)
		w.has(third, cluster.SlowDisk)
		epoch := w.group(third).Epoch
		w.DeadLink(primary, sick)
		w.DeadLink(sick, primary)
		w.write(third, 3*time.Second)
		if g := w.group(third); g.Epoch != epoch || w.leader(third) != third {
			t.Errorf("the leader is %d, not %d; %v", w.leader(third), third, g)
		}
	})
}

// Nobody would do better, so nothing changes. The leases grow, and a failover still works.
func TestEquallySickHostsGoOn(t *testing.T) {
	testkit.Slow(t)
	for name, harm := range map[string]func(ward, int){
		"slow disks": func(w ward, i int) { w.SlowDisk(i, 400*time.Millisecond) },
		"far apart": func(w ward, i int) {
			w.SlowLink(i, (i+1)%3, 150*time.Millisecond)
			w.SlowLink(i, (i+2)%3, 150*time.Millisecond)
		},
	} {
		inWard(t, nil, func(t *testing.T, w ward) {
			primary, leader, third := w.apart()
			for i := range 3 {
				harm(w, i)
			}
			w.write(primary, 6*time.Second)
			before := w.group(primary)
			if longest, _ := w.write(primary, 8*time.Second); longest > 500*time.Millisecond ||
				w.group(primary).Version != before.Version || len(before.InSync()) != 3 {
				t.Errorf("%s: a write took %v; from %v to %v",
					name, longest, before, w.group(primary))
			}
			w.Kill(w.leader(leader))
			if !w.Running(third) {
				third = primary
			}
			ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
			defer cancel()
			for w.Node(third).Set(ctx, sickKey, nil) != nil {
				if ctx.Err() != nil {
					t.Fatalf("%s: no write after the death of the leader: %v", name, w.group(third))
				}
			}
		})
	}
}

// n3 is in the primary zone, 30 ms from n1 and 80 ms from n2. These two are 150 ms apart.
func TestThreeRegions(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		const home, near, far = 2, 0, 1
		w := ward{t: t}
		w.Hosts = kvtest.NewHosts(t, 3, kvtest.WithNetwork(regions()),
			kvtest.WithHostOptions(func(i int, o *kvhost.Options) {
				o.Zone, o.PrimaryZone, o.SidelineFar = "zone-"+o.ID, "zone-n3", true
			}))
		settles := func(length time.Duration) {
			t.Helper()
			time.Sleep(length)
			if _, last := w.write(home, time.Second); last != 30*time.Millisecond ||
				!w.isReady(far) {
				t.Fatalf("a write takes %v; ready: %v; %v", last, w.isReady(far), w.group(home))
			}
			w.has(far, cluster.Far)
		}
		settles(8 * time.Second)

		w.Stop(near) // the far replica stands in
		if longest, last := w.write(home, time.Second); longest > time.Second ||
			last != 80*time.Millisecond {
			t.Errorf("without the near replica, writes take %v, and up to %v", last, longest)
		}
		w.Restart(near)
		settles(6 * time.Second)

		w.Kill(home)
		w.write(near, 5*time.Second)
		w.Restart(home)
		if w.Primary(sickKey) == home {
			t.Error("the role returns without a hold-down")
		}
		settles(70 * time.Second)
	})
}

func regions() *transport.Network {
	n := transport.NewNetwork()
	n.Delay("n3", "n1", 15*time.Millisecond)
	n.Delay("n3", "n2", 40*time.Millisecond)
	n.Delay("n1", "n2", 75*time.Millisecond)
	return n
}

// The replicas hold every write, so a primary that reaches neither must not remove them.
func TestCutOffPrimaryGivesWay(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 3,
			kvtest.WithOptions(func(_ int, o *kv.Options) { o.MinInSync = 2 }))
		c.Network.Partition("n1", "n2", "n3")
		c.Network.Partition("n2", "n1")
		c.Network.Partition("n3", "n1")
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := c.Node(0).Set(ctx, sickKey, nil); err == nil {
			t.Fatal("a write without replicas is acknowledged")
		}
		for c.Node(1).Set(ctx, sickKey, nil) != nil {
			if ctx.Err() != nil {
				t.Fatalf("the replicas do not go on: %v", c.Node(1).View())
			}
			time.Sleep(time.Second)
		}
	})
}

func TestOptionsForSickHosts(t *testing.T) {
	for _, o := range []kvhost.Options{
		{PrimaryZone: "a"}, {Zone: "a", PrimaryZone: "a\n"}, {Lease: -1},
		{Heartbeat: time.Millisecond},
		{SidelineFar: true, KeepSlowReplicas: true},
	} {
		o.Cluster, o.ID, o.Dir, o.Peers = "c", "a", t.TempDir(), []string{"a=127.0.0.1:0"}
		if _, err := kvhost.Open(t.Context(), o); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	long := func(_ int, o *kvhost.Options) { o.Lease = 3 * time.Second }
	inWard(t, long, func(t *testing.T, w ward) {
		if got := w.Host(0).Coordinator().Lease(); got != 3*time.Second {
			t.Errorf("the lease is %v", got)
		}
	})
}

// A replica whose link is too narrow falls ever farther behind. Writers would wait long for it.
func TestHostThatFallsBehindIsNotReady(t *testing.T) {
	testkit.Slow(t)
	inWard(t, nil, func(t *testing.T, w ward) {
		primary, _, sick := w.apart()
		w.Network.Rate(cluster.NodeID(kvtest.ID(primary)), cluster.NodeID(kvtest.ID(sick)), 100<<10)
		for range 80 {
			if err := w.Node(primary).Set(t.Context(), sickKey, make([]byte, 30<<10)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if w.isReady(sick) {
			t.Errorf("it is ready: %v", w.group(primary))
		}
	})
}
