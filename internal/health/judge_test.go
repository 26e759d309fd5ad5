package health

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

const ms = time.Millisecond

var start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// scene is the group of the primary P and the replicas B and C at one look. Unless a row says
// otherwise, writers are busy, and each member takes a millisecond for a record.
type scene struct {
	*Signs
	at      time.Duration
	p, b, c *Member
}

func (s scene) during(from, to float64) bool {
	return s.at.Seconds() >= from && s.at.Seconds() < to
}

// stalls lets a member make no progress for a time.
func (s scene) stalls(m *Member, from, to float64) {
	if s.during(from, to) {
		m.Lag = s.at - time.Duration(from*float64(time.Second))
		if m.Quiet = m.Lag; m.Required || m == s.p {
			m.Stall = m.Lag
		}
	}
}

func (s scene) distant(m *Member, d time.Duration) {
	m.Lag, m.Link = d, Link{Distance: d, RoundTrip: d}
}

func (s scene) host(m *Member, h cluster.HostInfo) { s.View.Hosts[string(m.Node)] = h }

// play looks for a minute, or until the primary gives way. It carries the verdicts out at once, and
// returns what has changed in them.
func play(t *testing.T, stage func(scene)) string {
	var memory Memory
	var story []string
	var last Verdict
	out := map[cluster.NodeID]Absence{}
	for at := time.Duration(0); at < time.Minute; at += Period {
		s := signsAt(at, out)
		stage(scene{&s, at, &s.Self, &s.Others[0], &s.Others[1]})
		v, next := Judge(memory, s)
		if again, _ := Judge(memory, s); !reflect.DeepEqual(v, again) {
			t.Fatalf("at %v, the same signs and memory give %+v and %+v", at, v, again)
		}
		memory = next
		tell := func(format string, args ...any) {
			story = append(story, fmt.Sprintf("%.1f ", at.Seconds())+fmt.Sprintf(format, args...))
		}
		for _, m := range s.Others {
			a, changes := v.Absences[m.MemberID]
			switch {
			case !changes:
				continue
			case a.IsZero():
				tell("%s returns", m.Node)
			case a.Cause != m.Out.Cause:
				tell("%s out: %v, %v", m.Node, a.Cause, a.Probation)
			}
			out[m.Node] = a
		}
		if v.Trouble != last.Trouble || v.Declines != last.Declines {
			tell("says %v%s", v.Trouble, map[bool]string{true: ", declines"}[v.Declines])
		}
		if last = v; v.HandOver != "" {
			tell("hands over to %s: %v", v.HandOver, v.Because)
			break
		}
	}
	return strings.Join(story, "; ")
}

func signsAt(at time.Duration, out map[cluster.NodeID]Absence) Signs {
	s := Signs{Now: start.Add(at), Clock: at, Hosted: true, MinInSync: 2, Lease: time.Second,
		LagTimeout: 5 * time.Second, Serves: true, Leased: true,
		Group: cluster.Group{Epoch: 1},
		View: cluster.View{Level: cluster.MaxLevel, Hosts: map[string]cluster.HostInfo{},
			Nodes: map[cluster.NodeID]cluster.NodeInfo{}}}
	for _, id := range []cluster.NodeID{"P", "B", "C"} {
		in := out[id].IsZero()
		m := Member{Pace: Pace{Lag: ms, Busy: Period}, Required: in, Out: out[id], Connected: true,
			CaughtUp: true,
			Member:   cluster.Member{MemberID: cluster.MemberID{Node: id}, InSync: in}}
		s.Others, s.Group.Members = append(s.Others, m), append(s.Group.Members, m.Member)
		s.View.Nodes[id] = cluster.NodeInfo{Incarnation: 1}
	}
	s.Self, s.Others, s.Group.Primary = s.Others[0], s.Others[1:], s.Others[0].MemberID
	return s
}

type row struct {
	name  string
	stage func(scene)
	want  string
}

func playAll(t *testing.T, rows []row) {
	for _, r := range rows {
		if got := play(t, r.stage); got != r.want {
			t.Errorf("%s:\n got: %s\nwant: %s", r.name, got, r.want)
		}
	}
}

func TestJudgeReplicas(t *testing.T) {
	playAll(t, []row{
		{"all are well", func(scene) {}, ""},
		{"a short stall", func(s scene) { s.stalls(s.c, 1, 1.4) }, ""},
		{"a short stall on a link that flaps", func(s scene) {
			s.stalls(s.c, 1, 1.4)
			s.c.Link.Flaps = true
		}, "1.3 C out: unreachable, 5s; 6.3 C returns"},
		{"a short stall behind a closed port", func(s scene) {
			s.stalls(s.c, 1, 1.4)
			s.c.Link = Link{Flaps: true, Silent: true}
		}, "1.3 C out: unreachable, 5s; 6.3 C returns"},
		{"a little slower", func(s scene) { s.c.Lag = 11 * ms }, ""},
		{"all are slow", func(s scene) { s.p.Lag, s.b.Lag, s.c.Lag = 700*ms, 700*ms, 900*ms }, ""},
		{"a long stall", func(s scene) { s.stalls(s.c, 1, 2) },
			"1.5 C out: unreachable, 5s; 6.9 C returns"},
		{"a slow disk", func(s scene) { s.c.Lag = 20 * ms }, "1.1 C out: slow disk, 5s"},
		{"a slow link", func(s scene) { s.c.Lag, s.c.Link.RoundTrip = 200*ms, 199*ms },
			"1.1 C out: slow link, 5s"},
		{"a link that breaks", func(s scene) { s.c.Broke = s.at%(2*time.Second) == 0 },
			"4.0 C out: slow link, 5s"},
		{"relapses", func(s scene) {
			for _, from := range []float64{1, 10, 25} {
				s.stalls(s.c, from, from+1)
			}
		},
			"1.5 C out: unreachable, 5s; 6.9 C returns; 10.5 C out: unreachable, 10s; " +
				"20.9 C returns; 25.5 C out: unreachable, 20s; 45.9 C returns"},
		{"it has caught up, and nothing is written", func(s scene) {
			if s.stalls(s.c, 1, 4); s.during(4, 60) {
				s.Hosted, s.c.Pace = false, Pace{Lag: time.Minute}
			}
		}, "1.5 C out: unreachable, 5s; 8.9 C returns"},
		{"a restart", func(s scene) {
			s.c.Gone, s.c.Connected, s.c.CaughtUp = s.during(1, 3), !s.during(1, 3), !s.during(1, 3)
			if s.during(3, 60) {
				s.View.Nodes["C"] = cluster.NodeInfo{Incarnation: 2}
			}
		}, "1.0 C out: unreachable, 5s; 3.0 C returns"},
		{"a full disk", func(s scene) {
			if s.during(1, 20) {
				s.c.Health.Trouble = cluster.FullDisk
			}
		}, "1.0 C out: full disk, 5s; 20.0 C returns"},
		{"two full disks", func(s scene) {
			s.b.Health.Trouble, s.c.Health.Trouble = cluster.FullDisk, cluster.FullDisk
		}, ""},
		{"disks fill one after the other", func(s scene) {
			if s.c.Health.Trouble = cluster.FullDisk; s.during(10, 60) {
				s.b.Health.Trouble = cluster.FullDisk
			}
		}, "0.0 C out: full disk, 5s; 10.0 C returns"},
		{"a failed store leaves however few stay", func(s scene) {
			s.b.Gone, s.c.Health.Trouble = true, cluster.FailedStore
		}, "0.0 B out: unreachable, 5s; 0.0 C out: failed store, 5s"},
		{"starved", func(s scene) {
			if s.during(1, 5) {
				s.c.Delay = 200 * ms
			}
		}, "3.0 C out: starved, 10s; 14.9 C returns"},
		{"slow, and more starved than the others", func(s scene) {
			s.b.Delay, s.c.Delay, s.c.Lag = 60*ms, 200*ms, 200*ms
		}, "1.1 C out: starved, 10s"},
		{"the set cannot spare a slow one", func(s scene) { s.b.Gone, s.c.Lag = true, 200*ms },
			"0.0 B out: unreachable, 5s"},
		{"MinInSync cannot spare it", func(s scene) { s.MinInSync, s.c.Lag = 3, 200*ms }, ""},
		{"writes need it back", func(s scene) {
			s.stalls(s.c, 1, 4)
			s.c.CaughtUp = !s.during(1, 4)
			s.b.Gone = s.during(3, 60)
		}, "1.5 C out: unreachable, 5s; 3.0 B out: unreachable, 5s; 4.0 C returns"},
		{"another falls sick during its probation", func(s scene) {
			if s.stalls(s.c, 1, 2); s.during(2, 60) {
				s.b.Lag = 200 * ms
			}
		}, "1.5 C out: unreachable, 5s; 3.2 C returns; 3.3 B out: slow disk, 5s"},
		{"without sidelining", func(s scene) {
			s.Patient, s.b.Lag = true, 200*ms
			s.stalls(s.c, 1, 10)
		}, "6.0 C out: unreachable, 5s; 14.9 C returns"},
		{"bare nodes", func(s scene) {
			s.Hosted, s.b.Lag = false, 200*ms
			s.stalls(s.c, 1, 10)
		}, "6.0 C out: unreachable, 5s; 14.9 C returns"},
	})
}

func TestJudgeDistance(t *testing.T) {
	regions := func(s scene) {
		s.distant(s.b, 30*ms)
		s.distant(s.c, 150*ms)
	}
	far := func(more func(scene)) func(scene) {
		return func(s scene) { s.SidelineFar = true; regions(s); more(s) }
	}
	playAll(t, []row{
		{"far is not sick", regions, ""},
		{"SidelineFar", far(func(scene) {}), "2.5 C out: far, 0s"},
		{"below its level", far(func(s scene) { s.View.Level = cluster.ServiceLevel }), ""},
		{"equally far", far(func(s scene) { s.distant(s.b, 140*ms) }), ""},
		{"the last copy in another zone", far(func(s scene) {
			s.host(s.p, cluster.HostInfo{Zone: "x"})
			s.host(s.b, cluster.HostInfo{Zone: "x"})
		}), ""},
		{"it is to lead", far(func(s scene) {
			s.host(s.c, cluster.HostInfo{Preferred: true})
		}), "0.0 hands over to C: well"},
		{"a move needs it", far(func(s scene) { s.Group.Move.To = []cluster.NodeID{"C"} }), ""},
		{"the near one gets slower still", far(func(s scene) {
			if s.during(5, 60) {
				s.b.Lag = 400 * ms
			}
		}), "2.5 C out: far, 0s; 6.5 C returns; 6.6 B out: slow disk, 5s"},
		{"the near one gets slow, but not that slow", far(func(s scene) {
			if s.during(5, 60) {
				s.b.Lag = 100 * ms
			}
		}), "2.5 C out: far, 0s"},
		{"the near one hangs", far(func(s scene) { s.stalls(s.b, 5, 60) }),
			"2.5 C out: far, 0s; 5.7 C returns; 5.8 B out: unreachable, 5s"},
	})
}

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
		{"its disk is slow", func(s scene) { s.p.Lag = 50 * ms }, "2.1 hands over to B: slow disk"},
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
		{"the hand-over fails", func(s scene) { s.Full, s.HandOverFailed = true, s.at == 0 },
			"0.0 says full disk, declines; 30.0 says full disk; " +
				"30.0 hands over to B: full disk"},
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
		{"both replicas seem gone at once", func(s scene) {
			cutOff(s)
			s.b.Gone, s.c.Gone, s.c.Link.Silent = s.during(2, 60), s.during(2, 60), true
		}, "2.0 B out: unreachable, 5s; 16.0 C out: unreachable, 5s"},
		{"the same, but their hosts answer", func(s scene) {
			cutOff(s)
			s.b.Gone, s.c.Gone = s.during(2, 60), s.during(2, 60)
		}, "2.0 B out: unreachable, 5s; 4.0 C out: unreachable, 5s"},
		{"its links break in turns", func(s scene) {
			s.b.Broke = s.during(0, 3) && s.at%time.Second == 0
			s.c.Broke = s.during(20, 23) && s.at%time.Second == 0
		}, "2.0 B out: slow link, 5s; 7.0 B returns; 22.0 hands over to B: slow link"},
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
		{"all its links break every six seconds", func(s scene) {
			s.b.Broke = s.at%(6*time.Second) == 0
			s.c.Broke = s.b.Broke
		}, "12.0 hands over to B: slow link"},
		{"it is cut off while a replica is sidelined", func(s scene) {
			s.c.Lag, s.b.Broke = 20*ms, s.during(3, 3.3)
			s.stalls(s.b, 3, 60)
			s.b.Connected, s.b.CaughtUp = s.during(0, 3), s.during(0, 3)
			s.c.Connected, s.c.CaughtUp = s.during(0, 3.3), s.during(0, 3.3)
		}, "1.1 C out: slow disk, 5s; 4.1 C out: unreachable, 5s; 4.8 says unreachable, declines; " +
			"8.0 B out: slow link, 5s; 8.1 says well; 11.0 B out: unreachable, 5s"},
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

// Each host is sick only while it leads. The role must come to rest, or nearly so.
func TestSickHostsPassTheRoleOnEverMoreRarely(t *testing.T) {
	memories, declines := map[cluster.NodeID]Memory{}, map[cluster.NodeID]bool{}
	primary, epoch := cluster.NodeID("P"), cluster.Epoch(1)
	var changes []time.Duration
	for at := time.Duration(0); at < 40*time.Minute; at += IdlePeriod {
		next := primary
		for i := range 3 {
			s := signsAt(at, nil)
			all := append([]Member{s.Self}, s.Others...)
			for j := range all {
				all[j].Health.Declines = declines[all[j].Node]
			}
			s.Self, s.Others = all[i], slices.Delete(slices.Clone(all), i, i+1)
			s.Group.Primary.Node, s.Group.Epoch = primary, epoch
			if s.Serves = s.Self.Node == primary; s.Serves {
				s.Self.Pace = Pace{Lag: 100 * ms, Busy: IdlePeriod}
			}
			var v Verdict
			v, memories[s.Self.Node] = Judge(memories[s.Self.Node], s)
			if declines[s.Self.Node] = v.Declines; v.HandOver != "" {
				next = v.HandOver
			}
		}
		if next != primary {
			primary, epoch, changes = next, epoch+1, append(changes, at.Round(time.Minute))
		}
	}
	if n := len(changes); n < 8 || n > 24 || changes[n-5] > 16*time.Minute {
		t.Errorf("the role has changed %d times: %v", len(changes), changes)
	}
}

// A load that follows the primary moves the role once in a hold-down, which doubles.
func TestHoldDownDoubles(t *testing.T) {
	h, now := HoldDown{}, start
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		h = h.Start(now)
		if now = now.Add(want * time.Minute); h.Runs(now) || !h.Runs(now.Add(-1)) {
			t.Fatalf("%+v, want %d minutes", h, want)
		}
	}
	if h = h.Start(now.Add(2 * holdMax)); h.length != HoldMin {
		t.Errorf("after a long calm: %+v", h)
	}
}

// After a stop of the primary's process, the answers of its replicas still wait to be read.
func TestLateLookJudgesNothing(t *testing.T) {
	_, memory := Judge(Memory{}, signsAt(0, nil))
	for i, want := range []int{0, 1} {
		s := signsAt(time.Duration(i+1)*2*time.Second, nil)
		s.Others[1].Stall = 2 * time.Second
		var v Verdict
		if v, memory = Judge(memory, s); len(v.Absences) != want {
			t.Errorf("late look %d: %+v", i, v)
		}
	}
}

// Only a record shows whether a disk is well again. It takes no record to keep a far member out.
func TestIdleGroupProbes(t *testing.T) {
	for out, want := range map[Absence]int{
		{Cause: cluster.SlowDisk, Probation: time.Minute}: 10, {Cause: cluster.Far}: 0, {}: 0,
	} {
		var memory Memory
		probes := 0
		for at := time.Duration(0); at < 10*time.Second; at += IdlePeriod {
			s := signsAt(at, map[cluster.NodeID]Absence{"C": out})
			s.Others[1].Kind, s.Others[1].Busy = cluster.DiskStore, 0
			var v Verdict
			if v, memory = Judge(memory, s); v.Probe {
				probes++
			}
		}
		if probes != want {
			t.Errorf("%+v: %d probes, want %d", out, probes, want)
		}
	}
}

func TestJudgeLeader(t *testing.T) {
	two := func(f Follower) []Follower {
		a, b := f, f
		a.ID, b.ID = "a", "b"
		return []Follower{a, b}
	}
	for _, c := range []struct {
		name string
		s    LeaderSigns
		want string
	}{
		{"well", LeaderSigns{Write: 20 * ms, Stall: 300 * ms, Followers: two(Follower{})}, ""},
		{"slow, and deaf", LeaderSigns{Write: 150 * ms, Followers: two(Follower{Mute: true})},
			"{unreachable [a b] 1s 0s false} at 0s 200ms 400ms 600ms"},
		{"slow", LeaderSigns{Write: 150 * ms, Followers: two(Follower{})},
			"{slow disk [a b] 75ms 0s false} at 0s 1s 2s 4s"},
		{"hung", LeaderSigns{Stall: 400 * ms,
			Followers: []Follower{{ID: "a", Delay: 1e9}, {ID: "b"}}},
			"{hung disk [b] 200ms 0s false} at 0s 1s 2s 4s"},
		{"starved", LeaderSigns{Delay: 200 * ms, Followers: two(Follower{})},
			"{starved [a b] 3.2s 0s false} at 3s 4s"},
		{"all are starved", LeaderSigns{Delay: 200 * ms, Followers: two(Follower{Delay: 1e8})}, ""},
		{"its port is closed", LeaderSigns{Followers: two(Follower{Mute: true})},
			"{unreachable [a b] 1s 0s false} at 0s 200ms 400ms 600ms"},
		{"its links break", LeaderSigns{Followers: two(Follower{Breaks: 1})},
			"{slow link [a b] 1s 0s false} at 200ms 400ms 600ms 800ms"},
		{"slow, and its links break",
			LeaderSigns{Write: 150 * ms, Followers: two(Follower{Breaks: 1})},
			"{slow disk [a b] 75ms 0s false} at 0s 200ms 400ms 600ms"},
		{"one link breaks",
			LeaderSigns{Followers: []Follower{{ID: "a", Breaks: 1}, {ID: "b"}}}, ""},
		{"it is far", LeaderSigns{Followers: two(Follower{RoundTrip: 400 * ms})},
			"{slow link [a b] 1.8s 100ms false} at 1.5s 2.5s 3.5s"},
		{"one follower is far",
			LeaderSigns{Followers: []Follower{{ID: "a", RoundTrip: 1e9}, {ID: "b"}}}, ""},
		{"late answers of starved hosts", LeaderSigns{Delay: 1e8,
			Followers: two(Follower{RoundTrip: 400 * ms, Delay: 1e8})}, ""},
		{"a voter is missing", LeaderSigns{Missing: true, Followers: []Follower{{ID: "a"}}},
			"{slow link [a] 1s 500ms true} at 4s"},
		{"nobody answers", LeaderSigns{Stall: time.Minute}, ""},
	} {
		var memory LeaderMemory
		got, searches := "", 0
		for at := time.Duration(0); at < 5*time.Second && searches < 4; at += Period {
			c.s.Now, c.s.Leads = start.Add(at), true
			for i, f := range c.s.Followers {
				c.s.Followers[i].Breaks += min(f.Breaks, 1)
			}
			var v LeaderVerdict
			if v, memory = JudgeLeader(memory, c.s); len(v.To) > 0 {
				got = fmt.Sprint(cmp.Or(got, fmt.Sprint(v, " at")), " ", at)
				searches++
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestLeaderIsHeldDownOnlyIfAnotherHasLed(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		var memory LeaderMemory
		s := LeaderSigns{Now: start, Delay: 200 * ms, Followers: []Follower{{ID: "a"}, {ID: "b"}}}
		searches := func(leads bool) (found bool) {
			for range 2 * reliefAfter / Period {
				var v LeaderVerdict
				s.Now, s.Leads = s.Now.Add(Period), leads
				v, memory = JudgeLeader(memory, s)
				found = found || len(v.To) > 0
			}
			return found
		}
		searches(true)
		searches(false)
		if replaced {
			s.Followed = s.Now
		}
		if again := searches(true); again == replaced {
			t.Errorf("another has led: %v; it searches again: %v", replaced, again)
		}
	}
}
