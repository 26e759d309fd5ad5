//go:build heavy

package consensus_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// delayed is a transport that reports the delays of a test.
type delayed struct {
	transport.Transport
	host  string
	hosts *atomic.Pointer[map[string]time.Duration]
}

func (t delayed) Delays() cluster.Delays {
	hosts := *t.hosts.Load()
	return cluster.Delays{Own: hosts[t.host], Hosts: hosts}
}

// lessor is three voters, and the primary "p" of a group, which the test plays.
type lessor struct {
	*group
	delays atomic.Pointer[map[string]time.Duration]
	beat   cluster.Beat
	expiry time.Time // of the last lease that the primary has received
}

const (
	starvedBy = 250 * time.Millisecond
	longLease = 16 * starvedBy
)

func newLessor(t *testing.T, dir string, more ...func(*consensus.Options)) *lessor {
	l := &lessor{}
	l.starve("", 0)
	l.group = newGroup(t, 3, dir, func(o *consensus.Options) {
		o.Timing, o.Transport = consensus.ForLAN(), delayed{o.Transport, o.ID, &l.delays}
		for _, change := range more {
			change(o)
		}
	})
	l.all()
	l.until(10*time.Second, "all vote, at their level", func() bool {
		for _, c := range l.members {
			if !c.Status().Votes || c.View().Level == 0 {
				return false
			}
		}
		return true
	})
	c, p := l.leader(), announce("p").Node
	l.beat = cluster.Beat{Node: p.MemberID(), Incarnation: p.Incarnation,
		Group: cluster.NewGroupID(), Epoch: 1, WantLease: true}
	decide(t, c, cluster.Announce{Node: p})
	decide(t, c, cluster.OpenGroup{View: c.View().Version, Group: l.beat.Group, Node: p.MemberID(),
		Reign: cluster.NewReignID(), First: 1, Slots: cluster.AllSlots()})
	return l
}

func (l *lessor) starve(host string, by time.Duration) {
	l.delays.Store(&map[string]time.Duration{host: by})
}

func (l *lessor) leader() *consensus.Coordinator { return l.members[l.leaderOf(l.t)] }

// ask sends a heartbeat as a node would, through a follower, and checks the length of the lease.
// The primary does not get the answer.
func (l *lessor) ask(want time.Duration) {
	l.t.Helper()
	l.beat.Seq++
	l.beat.Unstretched = time.Until(l.expiry) <= cluster.MaxUnstretched
	g, err := l.members[l.follower()].Beat(within(l.t, time.Minute), l.beat)
	if err != nil || g.For != want {
		l.t.Fatalf("granted %v, want %v: %v", g.For, want, err)
	}
}

// renew is ask with an answer.
func (l *lessor) renew(want time.Duration) {
	l.t.Helper()
	asked := time.Now()
	l.ask(want)
	l.expiry, l.beat.Answered = asked.Add(want), l.beat.Seq
}

func (l *lessor) follower() (id string) {
	leader := l.leaderOf(l.t)
	for _, p := range l.peers {
		if p.ID != leader && l.members[p.ID] != nil {
			id = p.ID
		}
	}
	return id
}

// holdLong leaves the primary with a long lease, after a delay that has ended.
func (l *lessor) holdLong() {
	l.t.Helper()
	l.starve("p", starvedBy)
	l.renew(longLease)
	l.renew(longLease)
	l.starve("", 0)
	time.Sleep(100 * time.Millisecond) // the followers apply the log
}

// beyondLease returns how much longer than the primary's lease the leader waits. It must not be
// less.
func (l *lessor) beyondLease() time.Duration {
	l.t.Helper()
	must(l.t, l.leader().WaitLeaseOver(within(l.t, time.Minute), l.beat.Group))
	if left := time.Until(l.expiry); left > 0 {
		l.t.Errorf("the lease counts as over, and is held for %v more", left)
	}
	return time.Since(l.expiry)
}

func (l *lessor) killAll() {
	for id := range l.members {
		l.kill(id)
	}
}

func TestLongLeaseOutlastsItsLeader(t *testing.T) {
	for _, change := range []string{"election", "restart", "snapshot", "Recover"} {
		t.Run(change, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLessor(t, t.TempDir())
				l.holdLong()
				switch change {
				case "election":
					l.kill(l.leaderOf(t))
				case "snapshot":
					for _, c := range l.members {
						must(t, consensus.TakeSnapshot(c))
					}
					fallthrough
				case "restart":
					l.killAll()
					l.all()
				case "Recover":
					l.killAll()
					must(t, consensus.Recover(within(t, time.Minute), consensus.Options{ID: "v2",
						Dir: l.dir + "/v2", Transport: l.network.Node("v2"), Peers: l.peers}))
					l.open("v2")
				}
				l.beyondLease()
			})
		})
	}
}

// A primary that answers a failover asks for no lease. Its word that it has given up the long one
// must reach the leader all the same.
func TestAnswerToAFailoverEndsALongLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLessor(t, t.TempDir())
		l.holdLong()
		id := cluster.NewTransitionID()
		on := l.leader().View().Groups[l.beat.Group].On()
		decide(t, l.leader(), cluster.Begin{On: on, Kind: cluster.Failover, ID: id})
		l.beat.Seq++
		l.beat.WantLease, l.beat.Unstretched, l.beat.Sealed.Transition = false, true, id
		_, err := l.members[l.follower()].Beat(within(t, time.Minute), l.beat)
		must(t, err)
		l.expiry = time.Now().Add(cluster.DefaultLease)
		if late := l.beyondLease(); late > cluster.DefaultLease/2 {
			t.Errorf("the leader has waited %v too long", late)
		}
	})
}

// A voter learns of the lease from a snapshot alone.
func TestInstalledSnapshotTellsOfLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLessor(t, "", func(o *consensus.Options) { o.Timing.Snapshot = 2 })
		away := l.follower()
		c := l.members[away]
		l.network.Isolate(cluster.NodeID(away))
		delete(l.members, away)
		defer c.Close()
		time.Sleep(3 * time.Second)
		l.holdLong()
		for range 4 {
			l.ask(cluster.DefaultLease)
		}
		must(t, consensus.TakeSnapshot(l.leader()))
		l.network.Heal()
		for ctx := within(t, time.Minute); consensus.LeaseLimit(c) < longLease; {
			must(t, ctx.Err())
			time.Sleep(10 * time.Millisecond)
		}
		if wait := consensus.WouldWait(c, l.beat.Group); wait < longLease {
			t.Errorf("the voter would wait for %v", wait)
		}
	})
}

func TestLimitStaysWhileALongLeaseIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLessor(t, "")
		l.holdLong()
		l.ask(cluster.DefaultLease)
		l.ask(cluster.DefaultLease)
		l.kill(l.leaderOf(t))
		l.beyondLease()
	})
}

// A delay that has ended, or one false report, does not slow down a later failover.
func TestLimitFallsAfterTheDelay(t *testing.T) {
	for _, name := range []string{"same leader", "next leader"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLessor(t, "")
				l.holdLong()
				if name == "next leader" {
					l.shut(l.leaderOf(t))
					time.Sleep(100 * time.Millisecond)
				}
				for range 3 {
					l.renew(cluster.DefaultLease)
				}
				if limit := consensus.LeaseLimit(l.leader()); limit != cluster.DefaultLease {
					t.Errorf("the limit is %v", limit)
				}
				if late := l.beyondLease(); late > 100*time.Millisecond {
					t.Errorf("the leader waits %v longer than the lease", late)
				}
			})
		})
	}
}

// A cluster that is closed under load starts again without a wait for long leases.
func TestLimitFallsWhenThePrimaryCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLessor(t, "")
		l.starve("p", starvedBy)
		l.renew(longLease)
		goodbye := cluster.Beat{Node: l.beat.Node, Incarnation: l.beat.Incarnation, Seq: 2}
		must(t, l.leader().Release(within(t, time.Minute), goodbye))
		if limit := consensus.LeaseLimit(l.leader()); limit != cluster.DefaultLease {
			t.Errorf("the limit is %v", limit)
		}
	})
}

// The voters restart with another Lease while the primary holds one of the old length.
func TestLeaseOutlastsAChangeOfTheOption(t *testing.T) {
	const short, long = 200 * time.Millisecond, 20 * time.Second
	for name, c := range map[string]struct {
		from, to time.Duration
		unstated bool // v0.6 records no limit for a lease of the configured length
	}{
		"shorter":           {from: long, to: short},
		"longer":            {from: short, to: long},
		"shorter than v0.6": {from: cluster.DefaultLease, to: short, unstated: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lease := c.from
				l := newLessor(t, t.TempDir(), func(o *consensus.Options) {
					o.Cluster.Lease, o.Timing = lease, consensus.ForTests()
				})
				l.renew(c.from)
				if c.unstated {
					must(t, consensus.WriteLeaseLimit(l.leader(), 0))
				}
				lease = c.to
				l.killAll()
				l.all()
				l.ask(c.to) // the primary does not get this one, and keeps the old lease
				l.kill(l.leaderOf(t))
				l.beyondLease()
				for range 2 {
					l.renew(c.to)
				}
				if limit := consensus.LeaseLimit(l.leader()); limit != c.to {
					t.Errorf("the limit stays at %v", limit)
				}
			})
		})
	}
}

// kv.Open gives up if ErrAlive lasts for one and a half of its own leases.
func TestRestartUnderALeaderWithALongerLease(t *testing.T) {
	for lease, want := range map[time.Duration]error{
		time.Second: cluster.ErrUnavailable, 5 * time.Second: cluster.ErrAlive,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLessor(t, "", func(o *consensus.Options) { o.Cluster.Lease = 5 * time.Second })
			l.opts = func(o *consensus.Options) { o.Cluster.Lease = lease }
			_, err := l.open("f").Propose(within(t, time.Minute), announce("p"))
			if !errors.Is(err, want) {
				t.Errorf("with a lease of %v: got %v, want %v", lease, err, want)
			}
		})
	}
}

func TestNewLeaderCountsFromItsLastEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = 3 * time.Second // longer than an election
		l := newLessor(t, "", func(o *consensus.Options) { o.Cluster.Lease = lease })
		time.Sleep(time.Second)
		l.renew(lease)
		time.Sleep(100 * time.Millisecond)
		for id, c := range l.members { // the leader too: it may be elected again
			if wait := consensus.WouldWait(c, l.beat.Group); wait < time.Until(l.expiry) {
				t.Errorf("%s would wait for %v of %v", id, wait, time.Until(l.expiry))
			}
		}
		l.kill(l.leaderOf(t))
		if late := l.beyondLease(); late > lease/10 {
			t.Errorf("the new leader waits %v longer than the lease", late)
		}
	})
}

// The leader needs four of Raft's time-outs for an exchange. It goes on only if it stretches its
// own time-out (setLeaderTimeout), and the followers stretch theirs.
func TestStarvedLeaderKeepsLeading(t *testing.T) {
	for _, reported := range []time.Duration{starvedBy, 0} {
		synctest.Test(t, func(t *testing.T) {
			l := newLessor(t, "")
			id := l.leaderOf(t)
			c, term := l.members[id], l.members[id].Status().Term
			all := map[string]time.Duration{} // or it would hand the lead to one that is better off
			for _, p := range l.peers {
				all[p.ID] = reported
			}
			l.delays.Store(&all)
			time.Sleep(100 * time.Millisecond)
			for _, p := range l.peers {
				l.network.Delay(cluster.NodeID(id), cluster.NodeID(p.ID), time.Second)
			}
			stays := true
			for range 100 {
				time.Sleep(100 * time.Millisecond)
				for _, m := range l.members {
					s := m.Status()
					stays = stays && s.Term == term && s.Leader == id
				}
			}
			if stays != (reported > 0) {
				t.Fatalf("with a delay of %v reported, the leader stays: %v", reported, stays)
			}
			if !stays {
				return
			}
			_, err := c.Propose(within(t, time.Minute), announce("slow"))
			must(t, err)
			l.network.Heal()
			time.Sleep(2 * time.Second)
			l.starve("", 0)
			l.kill(id)
			began := time.Now()
			if l.leaderOf(t); time.Since(began) > 2*time.Second {
				t.Errorf("after the delay an election takes %v", time.Since(began))
			}
		})
	}
}
