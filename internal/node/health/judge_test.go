package health

import (
	"fmt"
	"reflect"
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
		if m.Link.RoundTrip++; m.Required || m == s.p { // the mark keeps play from blaming the disk
			m.Stall = m.Lag
		}
	}
}

// queues fills the link to C. The link to B is busy for a part of each period.
func (s scene) queues(busy time.Duration) {
	s.p.Busy, s.b.Pace = ms, Pace{Lag: 25 * ms, Busy: busy}
	s.c.Pace = Pace{Lag: 400 * ms, Busy: Period, Queued: 374 * ms}
	s.b.Link.RoundTrip, s.c.Link.RoundTrip = 1, 1 // the mark keeps play from blaming the disks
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
		for i, m := range s.Others { // what neither a stall nor the link explains is the disk's
			if m.Link.RoundTrip == m.Link.Distance {
				s.Others[i].Link.Commit = m.Lag - m.Link.Distance
			}
		}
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

// A member's link never lasts until the member has caught up. A failover has left it outside the
// set, or the primary has found it unreachable once.
func TestWritersAreNotThrottledForALinkThatKeepsBreaking(t *testing.T) {
	keepsBreaking(t, func(m *Member) { m.Link.Flaps = true })
}

// Exchanges with a starved host have so much time that they outlast the flaps of its link.
func TestWritersAreNotThrottledForAStarvedMemberThatKeepsBreaking(t *testing.T) {
	keepsBreaking(t, func(m *Member) {
		if m.Connected || m.Broke {
			m.Delay = 200 * time.Millisecond
		}
	})
}

func keepsBreaking(t *testing.T, addSigns func(*Member)) {
	const period = 4 * time.Second
	for _, first := range []Absence{{}, {Cause: cluster.Unreachable, Probation: probationMin}} {
		var memory Memory
		out := map[cluster.NodeID]Absence{"C": first}
		for at := time.Duration(0); at < time.Minute; at += Period {
			s := signsAt(at, out)
			c := &s.Others[1]
			c.InSync, c.Required, c.CaughtUp = false, false, false
			c.Broke, c.Connected = at%period == 0, at%period > period*5/8
			addSigns(c)
			var v Verdict
			v, memory = Judge(memory, s)
			if next, changes := v.Absences[c.MemberID]; changes {
				out["C"] = next
			}
			if at >= 2*period && out["C"].MayThrottle() {
				t.Errorf("it began as %+v, and after %v it is %+v", first, at, out["C"])
				break
			}
		}
	}
}

func TestJudgeReplicas(t *testing.T) {
	playAll(t, []row{
		{"all are well", func(scene) {}, ""},
		{"a short stall", func(s scene) { s.stalls(s.c, 1, 1.4) }, ""},
		{"a little slower", func(s scene) { s.c.Lag = 11 * ms }, ""},
		{"all are slow", func(s scene) { s.p.Lag, s.b.Lag, s.c.Lag = 700*ms, 700*ms, 900*ms }, ""},
		{"a long stall", func(s scene) { s.stalls(s.c, 1, 2) },
			"1.5 C out: unknown, 5s; 6.9 C returns"},
		{"a slow disk", func(s scene) { s.c.Lag = 20 * ms }, "1.1 C out: slow disk, 5s"},
		{"a slow link", func(s scene) {
			s.c.Lag, s.c.Link = 200*ms, Link{RoundTrip: 199 * ms, BadFor: s.at}
		},
			"1.1 C out: slow link, 5s"},
		{"the writers' queue forms at it", func(s scene) { s.queues(95 * ms) }, ""},
		{"exchanges wait in that queue too", func(s scene) {
			s.queues(95 * ms)
			s.c.Link = Link{RoundTrip: 400 * ms, BadFor: s.at}
		}, ""},
		{"it has a queue while the others are often idle", func(s scene) { s.queues(50 * ms) },
			"1.1 C out: unknown, 5s"},
		{"it stalls with a queue", func(s scene) { s.queues(95 * ms); s.stalls(s.c, 1, 2) },
			"1.5 C out: unknown, 5s"},
		{"its link delays a steady stream", func(s scene) {
			s.c.Lag, s.c.Queued, s.c.Link = 200*ms, 199*ms, Link{RoundTrip: 199 * ms, BadFor: s.at}
		}, "1.1 C out: slow link, 5s"},
		{"a link that breaks", func(s scene) { s.c.Broke = s.at%(2*time.Second) == 0 },
			"4.0 C out: slow link, 5s"},
		{"a member on a good link begins to catch up again and again", func(s scene) {
			s.c.InSync, s.c.Required, s.c.CaughtUp = false, false, false
			s.c.Broke = s.at%(6*time.Second) == 0
		}, ""},
		{"large values take long to reach both replicas", func(s scene) {
			s.stalls(s.c, 1, 2)
			if s.at >= 4*time.Second && s.at%(4*time.Second) == 0 {
				s.b.Lag, s.c.Lag = 1600*ms, 1600*ms
			}
		}, "1.5 C out: unknown, 5s; 6.9 C returns"},
		{"relapses", func(s scene) {
			for _, from := range []float64{1, 10, 25} {
				s.stalls(s.c, from, from+1)
			}
		},
			"1.5 C out: unknown, 5s; 6.9 C returns; 10.5 C out: unknown, 10s; " +
				"20.9 C returns; 25.5 C out: unknown, 20s; 45.9 C returns"},
		{"it has caught up, and nothing is written", func(s scene) {
			if s.stalls(s.c, 1, 4); s.during(4, 60) {
				s.Hosted, s.c.Pace = false, Pace{Lag: time.Minute}
			}
		}, "1.5 C out: unknown, 5s; 8.9 C returns"},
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
		{"all are starved, and it takes eight turns", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay, s.c.Lag = 100*ms, 100*ms, 100*ms, 800*ms
		}, ""},
		{"all are starved, and it takes longer than that explains", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay, s.c.Lag = 100*ms, 100*ms, 100*ms, 1200*ms
		}, "1.6 C out: slow disk, 5s"},
		{"all have a short delay, and it has a slow disk", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay, s.c.Lag = 40*ms, 40*ms, 40*ms, 20*ms
		}, "1.1 C out: slow disk, 5s"},
		{"one host is calm, and a busy one has a slow disk", func(s scene) {
			s.p.Delay, s.c.Delay, s.c.Lag = 60*ms, 60*ms, 200*ms
		}, "1.1 C out: slow disk, 5s"},
		{"all that live are busy, and it takes some turns more", func(s scene) {
			s.p.Delay, s.b.Delay, s.c.Delay, s.c.Lag = 60*ms, 60*ms, 60*ms, 200*ms
			for _, id := range []cluster.NodeID{"D", "E"} {
				m := *s.b
				m.Node = id
				if id == "E" {
					m.Gone, m.Delay, m.InSync, m.Required = true, 0, false, false
					m.Out = Absence{Cause: cluster.Unreachable, Probation: probationMin}
				}
				s.Others, s.Group.Members = append(s.Others, m), append(s.Group.Members, m.Member)
			}
		}, ""},
		{"the set cannot spare a slow one", func(s scene) { s.b.Gone, s.c.Lag = true, 200*ms },
			"0.0 B out: unreachable, 5s"},
		{"MinInSync cannot spare it", func(s scene) { s.MinInSync, s.c.Lag = 3, 200*ms }, ""},
		{"writes need it back", func(s scene) {
			s.stalls(s.c, 1, 4)
			s.c.CaughtUp = !s.during(1, 4)
			s.b.Gone = s.during(3, 60)
		}, "1.5 C out: unknown, 5s; 3.0 B out: unreachable, 5s; 4.0 C returns"},
		{"another falls sick during its probation", func(s scene) {
			if s.stalls(s.c, 1, 2); s.during(2, 60) {
				s.b.Lag = 200 * ms
			}
		}, "1.5 C out: unknown, 5s; 3.5 C returns; 3.6 B out: slow disk, 5s"},
		{"without sidelining", func(s scene) {
			s.Patient, s.b.Lag = true, 200*ms
			s.stalls(s.c, 1, 10)
		}, "6.0 C out: unreachable, 5s; 10.0 C out: unknown, 5s; 14.9 C returns"},
		{"bare nodes", func(s scene) {
			s.Hosted, s.b.Lag = false, 200*ms
			s.stalls(s.c, 1, 10)
		}, "6.0 C out: unreachable, 5s; 10.0 C out: unknown, 5s; 14.9 C returns"},
	})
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
