package health

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

func TestJudgePrimary(t *testing.T) {
	stops := func(s scene) { s.Clock += s.at / (5 * time.Second) * time.Second }
	cutOff := func(s scene) {
		s.stalls(s.b, 1, 60)
		s.stalls(s.c, 1, 60)
	}
	playAll(t, []row{
		{"its disk is full", func(s scene) { s.Full, s.b.Lag = true, 2*ms },
			"0.0 says full disk; 0.0 hands over to C: full disk"},
		{"all disks are full", func(s scene) {
			s.Full = true
			s.b.Health.Trouble, s.c.Health.Trouble = cluster.FullDisk, cluster.FullDisk
		}, "0.0 says full disk"},
		{"its disk is slow", func(s scene) { s.p.Lag = 50 * ms }, "2.2 hands over to B: slow disk"},
		{"a slow disk that is needed anyway", func(s scene) { s.p.Lag, s.c.Gone = 50*ms, true },
			"0.0 C out: unreachable, 5s"},
		{"its disk stalls for a moment", func(s scene) { s.stalls(s.p, 1, 2.9) }, ""},
		{"its disk hangs", func(s scene) { s.stalls(s.p, 1, 60) }, "3.0 says hung disk, declines"},
		{"all disks hang, so it has no lease", func(s scene) {
			s.stalls(s.p, 1, 5)
			s.Leased = !s.during(2, 5)
		}, "3.0 says hung disk; 7.9 says well"},
		{"its disk hangs, and the replicas may have been put back", func(s scene) {
			if s.stalls(s.p, 1, 60); s.during(1, 60) {
				s.View.Nodes["B"], s.b.CaughtUp = cluster.NodeInfo{Incarnation: 2}, false
				s.View.Nodes["C"], s.c.CaughtUp = cluster.NodeInfo{Incarnation: 2}, false
			}
		}, "3.0 says hung disk"},
		{"it reaches nobody, and all have given up the role lately", func(s scene) {
			if s.at == Period {
				s.Group.Epoch, s.Group.Primary = 2, s.b.MemberID
			} else if s.at > Period {
				s.Group.Epoch = 3
			}
			s.b.Health.Declines, s.c.Health.Declines = true, true
			cutOff(s)
		}, "0.1 says well, declines; 0.2 says well; 8.5 says unreachable, declines; " +
			"11.5 B out: unreachable, 5s; 11.5 C out: unreachable, 5s; 11.6 says well"},
		{"it reaches nobody, and nobody replaces it", cutOff,
			"2.5 says unreachable, declines; 6.0 B out: unreachable, 5s; " +
				"6.0 C out: unreachable, 5s; 6.1 says well"},
		{"neither replicas nor writers get through", func(s scene) {
			for _, m := range []*Member{s.b, s.c} {
				m.Connected, m.CaughtUp, m.Busy = s.during(0, 1), s.during(0, 1), 0
			}
		}, "2.5 says unreachable, declines"},
		{"bare, it reaches nobody", func(s scene) { s.Hosted = false; cutOff(s) },
			"6.0 says unreachable, declines; 9.0 B out: unreachable, 5s; " +
				"9.0 C out: unreachable, 5s; 9.1 says well"},
		{"the replicas say that their disks hang", func(s scene) {
			if cutOff(s); s.during(2, 60) {
				s.b.Health.Trouble, s.c.Health.Trouble = cluster.HungDisk, cluster.HungDisk
			}
		}, "6.0 B out: hung disk, 5s; 6.0 C out: hung disk, 5s"},
		{"a replica reaches one that it does not", func(s scene) {
			s.c.Link = Link{BadFor: s.at, Silent: true, Detours: []string{"B"}}
		}, "4.0 hands over to B: slow link"},
		{"a replica has a quicker link to the other", func(s scene) {
			s.c.Link = Link{BadFor: s.at, RoundTrip: 140 * ms, Detours: []string{"B"}}
			s.c.Lag = 140 * ms
		}, "1.1 C out: slow link, 5s; 4.0 hands over to B: slow link"},
		{"a replica reaches a host without a copy that it does not", func(s scene) {
			s.Outsiders = []Link{{BadFor: s.at, Silent: true, Detours: []string{"C"}}}
		}, "4.0 hands over to C: slow link"},
		{"only a replica that has given up the role reaches the other", func(s scene) {
			s.c.Link = Link{BadFor: s.at, Silent: true, Detours: []string{"B"}}
			s.b.Health.Declines = true
		}, "4.0 hands over to B: slow link"},
		{"only a replica whose host takes no new copies reaches the other", func(s scene) {
			s.c.Link = Link{BadFor: s.at, Silent: true, Detours: []string{"B"}}
			s.host(s.b, cluster.HostInfo{Trouble: "a node has failed"})
		}, "4.0 hands over to B: slow link"},
		{"a host that takes no new copies is the second choice", func(s scene) {
			s.Full = true
			s.host(s.b, cluster.HostInfo{Trouble: "a node has failed", Preferred: true})
		}, "0.0 says full disk; 0.0 hands over to C: full disk"},
		{"a host that takes no new copies gets no role for its zone", func(s scene) {
			s.host(s.b, cluster.HostInfo{Trouble: "a node has failed", Preferred: true})
		}, ""},
		{"the replica that reaches that host misses another", func(s scene) {
			s.Outsiders = []Link{{BadFor: s.at, Silent: true, Detours: []string{"C"}}}
			s.c.Link.SeesLess = true
		}, ""},
		{"it was restarted, and a failover replaces its earlier process", func(s scene) {
			if s.Serves, s.Leased = false, false; s.at > 0 {
				s.Group.Epoch, s.Group.Primary = 2, s.b.MemberID
			}
		}, ""},
		{"only a starved replica reaches that host", func(s scene) {
			s.Outsiders = []Link{{BadFor: s.at, Silent: true, Detours: []string{"C"}}}
			s.c.Delay = 200 * ms
		}, "2.0 C out: starved, 10s"},
		{"only a replica with a slow disk reaches that host", func(s scene) {
			s.Outsiders = []Link{{BadFor: time.Minute, Silent: true, Detours: []string{"C"}}}
			s.c.Lag = 90 * ms
		}, "1.1 C out: slow disk, 5s"},
		{"it is so starved that a hand-over would fail", func(s scene) { s.p.Delay = 600 * ms },
			"3.0 says starved, declines"},
		{"it is starved, and its disk is too slow for a hand-over", func(s scene) {
			s.p.Delay, s.p.Lag = 300*ms, 1800*ms
		}, "3.0 says starved, declines"},
		{"its disk is full, and it is too starved for a hand-over", func(s scene) {
			s.Full, s.p.Delay = true, 600*ms
		}, "0.0 says full disk, declines"},
		{"its disk is full, and its links are too slow for a hand-over", func(s scene) {
			s.b.Link = Link{Distance: ms, RoundTrip: 300 * ms, BadFor: time.Second}
			s.Full, s.c.Link = true, s.b.Link
		}, "0.0 says full disk, declines"},
		{"its disk is full, and one exchange was slow", func(s scene) {
			s.Full, s.b.Link = true, Link{Distance: ms, RoundTrip: 300 * ms}
		}, "0.0 says full disk; 0.0 hands over to B: full disk"},
		{"it is so starved that no replica catches up", func(s scene) {
			s.p.Delay, s.b.CaughtUp, s.c.CaughtUp = 600*ms, false, false
		}, "3.0 says starved, declines"},
		{"its disk is full, and its links break before a replica catches up", func(s scene) {
			s.Full, s.b.CaughtUp, s.c.CaughtUp = true, false, false
			s.b.Broke = s.at%time.Second == 0
			s.c.Broke = s.b.Broke
		}, "0.0 says full disk; 2.0 hands over to B: full disk"},
		{"its disk is slow, and its links break", func(s scene) {
			s.p.Lag, s.b.Broke = 100*ms, s.at%time.Second == 0 && s.at > 0
			s.c.Broke, s.b.CaughtUp, s.c.CaughtUp = s.b.Broke, s.during(3, 60), s.during(3, 60)
		}, "3.0 hands over to B: slow disk"},
		{"it is so starved that its leases come too late", func(s scene) {
			s.p.Delay, s.Serves = 600*ms, s.at == 0
			s.b.CaughtUp, s.c.CaughtUp = s.Serves, s.Serves
		}, "3.0 says starved, declines"},
		{"it is a little starved, and has no lease for a hand-over", func(s scene) {
			s.p.Delay, s.Serves = 200*ms, s.at == 0
		}, "3.0 says starved, declines"},
		{"it is starved and full, and has no lease", func(s scene) {
			s.p.Delay, s.Serves, s.Full = 200*ms, s.at == 0, s.at > 0
		}, "0.1 says full disk; 3.3 says full disk, declines"},
		{"it is starved, its disk hangs, and it has no lease", func(s scene) {
			s.p.Delay, s.Serves, s.Leased = 200*ms, s.at == 0, s.at == 0
			s.stalls(s.p, 0, 60)
		}, "3.0 says starved, declines; 3.2 says hung disk, declines"},
		{"it is starved and has no lease, while placement is paused", func(s scene) {
			s.p.Delay, s.Serves, s.View.Placement.Paused = 200*ms, s.at == 0, true
		}, "3.3 says starved, declines"},
		{"it is starved and has no lease, and all have given up the role lately", func(s scene) {
			if s.at == Period {
				s.Group.Epoch, s.Group.Primary = 2, s.b.MemberID
			} else if s.at > Period {
				s.Group.Epoch = 3
			}
			s.b.Health.Declines, s.c.Health.Declines = true, true
			s.p.Delay, s.Serves = 200*ms, s.at == 0
		}, "0.1 says well, declines; 0.2 says well; 7.7 says starved, declines"},
		{"it is starved, and has never got a lease", func(s scene) {
			s.p.Delay, s.Serves = 200*ms, false
		}, "3.2 says starved, declines"},
		{"all are starved, and one replica after the other takes some turns more", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay = 245*ms, 263*ms, 233*ms
			late := []*Member{s.b, s.c}[s.at/(10*time.Second)%2]
			s.p.Lag, s.b.Lag, s.c.Lag = 100*ms, 150*ms, 150*ms
			late.Lag, late.Link.RoundTrip = 380*ms, 300*ms
		}, ""},
		{"nobody gets a lease, and all are starved", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay, s.Serves = 200*ms, 200*ms, 200*ms, false
		}, ""},
		{"it loses its lease before the view shows that it declines", func(s scene) {
			s.Leased = s.during(0, 2.5)
			s.stalls(s.p, 0, 60)
		}, "2.0 says hung disk, declines; 5.0 says hung disk"},
		{"its looks come late, and the view does not show that it declines", func(s scene) {
			s.p.Delay, s.Clock = 600*ms, 5*s.at
		}, "0.4 says starved, declines"},
		{"it was stopped twice before it led", func(s scene) {
			if s.Clock += min(s.at/(2*time.Second), 2) * time.Second; s.during(0, 10) {
				s.Serves, s.Group.Primary = false, s.b.MemberID
			} else {
				s.Group.Epoch = 2
			}
		}, ""},
		{"both replicas seem gone, until a new leader hears them late", func(s scene) {
			cutOff(s)
			s.b.Gone, s.c.Gone, s.c.Link.Silent = s.during(2, 8), s.during(2, 7), true
			s.b.Connected, s.c.Connected = s.during(0, 1), s.during(0, 1)
		}, "2.0 B out: unreachable, 5s; 11.0 says unreachable, declines; " +
			"14.0 C out: unreachable, 5s; 14.1 says well"},
		{"both replicas seem gone at once", func(s scene) {
			cutOff(s)
			s.b.Gone, s.c.Gone, s.c.Link.Silent = s.during(2, 60), s.during(2, 60), true
		}, "2.0 B out: unreachable, 5s; 16.0 C out: unreachable, 5s"},
		{"the same, but their hosts answer", func(s scene) {
			cutOff(s)
			s.b.Gone, s.c.Gone = s.during(2, 60), s.during(2, 60)
		}, "2.0 B out: unreachable, 5s; 4.0 C out: unreachable, 5s"},
		{"all its links flap", func(s scene) {
			s.b.Link = Link{Flaps: true, Detours: []string{"C"}}
			s.c.Link = Link{Flaps: s.during(1, 60), Detours: []string{"B"}}
		}, "1.0 hands over to B: slow link"},
		{"its links are too slow for a hand-over", func(s scene) {
			s.b.Link = Link{ShutOut: true, Distance: ms, RoundTrip: 300 * ms}
			s.c.Link = s.b.Link
		}, "2.5 says slow link, declines"},
		{"nobody can dial it", func(s scene) { s.b.Link.ShutOut, s.c.Link.ShutOut = true, true },
			"2.5 hands over to B: slow link"},
		{"all its links break", func(s scene) {
			s.b.Broke = s.at%time.Second == 0
			s.c.Broke = s.b.Broke
		}, "2.0 hands over to B: slow link"},
		{"all its links break, and one never lasts until its replica has caught up", func(s scene) {
			s.b.Broke = s.at%time.Second == 0
			s.c.Broke, s.c.Connected, s.c.CaughtUp = s.b.Broke, false, false
			s.c.InSync, s.c.Required = false, false
		}, "2.0 hands over to B: slow link"},
		{"two new copies have no room, and end each sync at once", func(s scene) {
			for _, id := range []cluster.NodeID{"D", "E"} {
				m := cluster.Member{MemberID: cluster.MemberID{Node: id}, Joining: true}
				s.Group.Members = append(s.Group.Members, m)
				s.Others = append(s.Others, Member{Member: m, Broke: s.at%(4*time.Second) == 0})
			}
		}, ""},
		{"all its links break every six seconds", func(s scene) {
			s.b.Broke = s.at%(6*time.Second) == 0
			s.c.Broke = s.b.Broke
		}, "12.0 hands over to B: slow link"},
		{"a failover begins every four seconds, and promotes it again", func(s scene) {
			s.Group.Epoch += cluster.Epoch(s.at / (4 * time.Second))
		}, "12.0 hands over to B: slow link"},
		{"the same every twenty seconds", func(s scene) {
			s.Group.Epoch += cluster.Epoch(s.at / (20 * time.Second))
		}, ""},
		{"it is cut off while a replica is sidelined", func(s scene) {
			s.c.Lag, s.b.Broke = 20*ms, s.during(3, 3.3)
			s.stalls(s.b, 3, 60)
			s.b.Connected, s.b.CaughtUp = s.during(0, 3), s.during(0, 3)
			s.c.Connected, s.c.CaughtUp = s.during(0, 3.3), s.during(0, 3.3)
		}, "1.1 C out: slow disk, 5s; 4.1 C out: unreachable, 5s; 4.8 says unreachable, declines; " +
			"8.0 B out: slow link, 5s; 8.1 says well; 11.3 B out: unreachable, 5s"},
		{"it is starved", func(s scene) { s.p.Delay, s.b.Delay = 200*ms, 60*ms },
			"3.0 hands over to C: starved"},
		{"it stops now and then", stops, "10.1 hands over to B: starved"},
		{"the whole machine stops now and then", func(s scene) {
			if stops(s); s.at%(5*time.Second) == Period {
				s.b.Delay, s.c.Delay = time.Second, time.Second
			}
		}, ""},
		{"the primary zone", func(s scene) { s.host(s.c, cluster.HostInfo{Preferred: true}) },
			"0.0 hands over to C: well"},
		{"health comes before the zone", func(s scene) {
			s.host(s.c, cluster.HostInfo{Preferred: true})
			s.c.Health.Declines = true
		}, ""},
		{"bare nodes do not hand over", func(s scene) { s.Hosted, s.Full = false, true },
			"0.0 says full disk"},
	})
}

// Failovers that the primary has not asked for go on whatever it does. It must try to leave in each
// term, even if it has declined in vain before.
func TestAPrimaryWhoseLinksFlapNeverSettles(t *testing.T) {
	const term = 4 * time.Second
	var memory Memory
	tried := map[cluster.Epoch]bool{}
	for at := time.Duration(0); at < 20*term; at += Period {
		s := signsAt(at, nil)
		s.Group.Epoch += cluster.Epoch(at / term)
		s.HandOverFailed = s.Group.Epoch < 7 // so it declines in the terms 4 to 6
		var v Verdict
		if v, memory = Judge(memory, s); v.Declines || v.HandOver != "" {
			tried[s.Group.Epoch] = true
		}
	}
	for epoch := cluster.Epoch(8); epoch <= 20; epoch++ {
		if !tried[epoch] {
			t.Fatalf("it has not tried to give way in term %d, only in %v", epoch, tried)
		}
	}
}
