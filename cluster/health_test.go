package cluster

import (
	"errors"
	"reflect"
	"testing"
	"time"
)

// viewWithHealth has a sidelined member, one with trouble, and a preferred host.
func viewWithHealth(tb testing.TB) View {
	v := applied(tb, viewOfSix(tb), SetLevel{MaxLevel})
	g := v.Groups[GroupID{9}]
	v = applied(tb, v, Sideline{g.On(), g.Primary, g.Members[1].MemberID, SlowDisk, time.Minute})
	v = applied(tb, v, SetTrouble{g.Members[2].MemberID, 1, FullDisk, true})
	return applied(tb, v, SetHost{New: HostInfo{ID: "a", Zone: "z", Preferred: true}})
}

// healthCommands each fit viewWithHealth.
func healthCommands(tb testing.TB) []Command {
	g := viewWithHealth(tb).Groups[GroupID{9}]
	return []Command{
		Sideline{g.On(), g.Primary, g.Members[3].MemberID, Far, 0},
		Sideline{g.On(), g.Primary, g.Members[1].MemberID, Well, 0},
		SetTrouble{g.Primary, 1, HungDisk, true},
		SetHost{New: HostInfo{ID: "b", Preferred: true}},
	}
}

func TestHealthCommandsNeedTheirFormat(t *testing.T) {
	for _, c := range healthCommands(t) {
		v := viewWithHealth(t)
		if err := applied(t, v, c).Check(); err != nil {
			t.Error(err)
		}
		b, _ := EncodeCommand(c)
		if back, err := DecodeCommand(b); err != nil || !reflect.DeepEqual(back, c) {
			t.Errorf("%#v is read as %#v, %v", c, back, err)
		}
		for b[0] = formatVersion; b[0] < formatHealth; b[0]++ {
			if _, err := DecodeCommand(b); !errors.Is(err, ErrFormat) {
				t.Errorf("%s in format %d: %v", c.Name(), b[0], err)
			}
		}
	}
}

func sickStory(t *testing.T) *story {
	s := newStory(t, "p", "r", "s")
	s.do(SetLevel{MaxLevel})
	s.open("p", "r", "s")
	return s
}

func (s *story) says(id NodeID, trouble Ailment, declines bool) {
	s.t.Helper()
	s.do(SetTrouble{s.member(id), s.v.Nodes[id].Incarnation, trouble, declines})
}

func TestRecordsOfHealthEnd(t *testing.T) {
	s := sickStory(t)
	p, r := s.member("p"), s.member("r")
	s.refused(Sideline{s.on(), r, r, SlowDisk, 0}, ErrRefused)
	s.refused(Sideline{s.on(), p, p, SlowDisk, 0}, ErrRefused)
	s.refused(Sideline{s.on(), p, r, Unknown + 1, 0}, ErrInvalid)
	s.do(Sideline{s.on(), p, r, SlowDisk, time.Second})
	s.says("r", FullDisk, true)
	if m, _ := s.group().Member("r"); m.InSync ||
		m.Health != (Health{FullDisk, true, SlowDisk, 1e9}) {
		t.Fatalf("%+v", m)
	}
	s.do(Confirm{s.on(), p, r})
	before := s.v.Nodes["r"]
	again := before
	again.Incarnation++
	s.do(Announce{again})
	s.refused(SetTrouble{r, before.Incarnation, HungDisk, false}, ErrStaleCommand)
	if m, _ := s.group().Member("r"); !m.InSync || m.Health != (Health{}) {
		t.Errorf("after its return and a restart: %+v", m)
	}
}

// A primary that has not heard of its failover has no lease, and so no signs of its sickness.
func TestPrimaryDeclinesUntilItsFailoverEnds(t *testing.T) {
	d := newDesk(t, Options{Lease: lease, AutoFailover: true}, sickStory(t))
	d.says("p", Unreachable, true)
	d.says("p", Well, false)
	d.says("p", Unreachable, true)
	d.says("r", Well, true)
	cmds, _ := d.c.Step(d.v, d.now)
	if len(cmds) != 1 {
		t.Fatalf("no failover begins: %#v", cmds)
	}
	d.do(cmds[0])
	d.refused(SetTrouble{d.member("p"), d.v.Nodes["p"].Incarnation, Well, false}, ErrStaleCommand)
	d.says("p", HungDisk, true)
	d.says("r", Well, false)
}

// The primary asks for a failover, and holds one record more than the replicas.
func TestPrimaryThatDeclines(t *testing.T) {
	sound, putBack := Seal{LSN: 10}, Seal{LSN: 3, Restarted: true}
	for _, c := range []struct {
		name   string
		r, s   Seal // zero: it does not answer
		rSays  Ailment
		leader NodeID
		inSync int
	}{
		{"a replica takes over", sound, sound, Well, "r", 2},
		{"the healthier one", sound, sound, SlowDisk, "s", 2},
		{"it stays in a set that needs it", sound, Seal{}, Well, "r", 2},
		{"its answer shows that a disk was put back", putBack, Seal{}, Well, "p", 2},
		{"nobody else answers", Seal{}, Seal{}, Well, "p", 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, Options{Lease: lease, AutoFailover: true}, sickStory(t))
			if d.says("p", Unreachable, true); c.rSays != Well {
				d.says("r", c.rSays, false)
			}
			cmds, _ := d.c.Step(d.v, d.now)
			if len(cmds) != 1 {
				t.Fatalf("no failover begins: %#v", cmds)
			}
			d.do(cmds[0])
			for id, seal := range map[NodeID]Seal{"p": {LSN: 11}, "r": c.r, "s": c.s} {
				if seal.LSN != 0 {
					seal.Transition = d.group().Transition.ID
					_, _ = d.beat(id, false, seal)
				}
			}
			d.now += lease
			d.promoted(c.leader, c.inSync)
			if cmds, _ := d.c.Step(d.v, d.now); len(cmds) != 0 {
				t.Errorf("the next failover begins before the primary has a lease: %#v", cmds)
			}
		})
	}
}

// The seal of a starved primary may take many seconds. The failover waits for it only if the group
// may need that primary.
func TestFailoverDoesNotWaitForAPrimaryThatDeclines(t *testing.T) {
	for name, c := range map[string]struct {
		restarted bool
		trouble   Ailment
		waits     bool
	}{
		"two sound replicas answer": {},
		"one has restarted":         {restarted: true, waits: true},
		"one is full":               {trouble: FullDisk, waits: true},
	} {
		d := newDesk(t, Options{Lease: lease, AutoFailover: true}, sickStory(t))
		d.says("p", Starved, true)
		d.says("s", c.trouble, false)
		cmds, _ := d.c.Step(d.v, d.now)
		d.do(cmds[0])
		id := d.group().Transition.ID
		_, _ = d.beat("p", false, Seal{})
		_, _ = d.beat("r", false, Seal{Transition: id, LSN: 10})
		_, _ = d.beat("s", false, Seal{Transition: id, LSN: 10, Restarted: c.restarted})
		if cmds, _ := d.c.Step(d.v, d.now); (len(cmds) == 0) != c.waits {
			t.Errorf("%s: %#v", name, cmds)
		}
	}
}

// A coordinator takes over during the failover. It must wait for the longest lease that its
// predecessor could grant, unless the holder says during the failover that it has no such lease.
func TestSealShortensAnInheritedLease(t *testing.T) {
	shortensInheritedLease(t, Failover, func(b *Beat, id TransitionID) { b.Sealed.Transition = id })
}

// A primary whose store has failed cannot seal.
func TestNamedFailoverShortensAnInheritedLease(t *testing.T) {
	shortensInheritedLease(t, Failover, func(b *Beat, id TransitionID) { b.Transition = id })
}

// A starved host may give up the primary's role and the voters' lead at the same moment. The new
// leader then does not accept the release of the lease.
func TestNamedHandOverShortensAnInheritedLease(t *testing.T) {
	shortensInheritedLease(t, HandOver, func(b *Beat, id TransitionID) { b.Transition = id })
}

func shortensInheritedLease(t *testing.T, kind TransitionKind, name func(*Beat, TransitionID)) {
	d := newDesk(t, Options{Lease: lease, AutoFailover: true}, sickStory(t))
	d.do(Begin{On: d.group().On(), Kind: kind, ID: NewTransitionID(), To: "r"})
	d.c = NewController(Options{Lease: lease, AutoFailover: true}, d.v, d.now)
	d.c.Inherit(d.now, MaxStretchedLease)
	open, long := d.group().Transition.ID, d.c.LeaseEnd(groupOne)-d.now
	for _, c := range []struct {
		from               NodeID
		names              TransitionID
		unstretched, short bool
	}{{"r", open, true, false}, {"p", TransitionID{}, true, false}, {"p", open, false, false},
		{"p", TransitionID{99}, true, false}, {"p", open, true, true}} {
		b := Beat{Node: d.member(c.from), Group: groupOne,
			Incarnation: d.v.Nodes[c.from].Incarnation, Unstretched: c.unstretched}
		name(&b, c.names)
		_, err := d.c.Beat(d.v, b, d.now)
		want := map[bool]time.Duration{true: promised, false: long}[c.short]
		if left := d.c.LeaseEnd(groupOne) - d.now; err != nil || left != want {
			t.Errorf("after %+v, the lease lasts %v: %v", c, left, err)
		}
	}
}

func TestPrimaryThatDeclinesStays(t *testing.T) {
	for name, auto := range map[string]bool{"manual failover": false, "nobody is better": true} {
		d := newDesk(t, Options{Lease: lease, AutoFailover: auto}, sickStory(t))
		if d.says("p", FullDisk, true); auto {
			d.says("r", FullDisk, false)
			d.says("s", HungDisk, false)
		}
		if cmds, _ := d.c.Step(d.v, d.now); len(cmds) != 0 {
			t.Errorf("%s: %#v", name, cmds)
		}
	}
}

func TestLeaseFitsItsRenewals(t *testing.T) {
	d := newDesk(t, Options{Lease: time.Second, AutoFailover: true}, sickStory(t))
	n := d.v.Nodes["p"]
	b := Beat{Node: n.MemberID(), Incarnation: n.Incarnation, Group: groupOne, Epoch: 1,
		WantLease: true}
	for _, c := range []struct{ allowed, renewal, want time.Duration }{
		{0, 600, 1000}, {9000, 200, 1000}, {9000, 600, 2400}, {9000, 1 << 40, 4000},
	} {
		d.c.AllowLease(c.allowed * time.Millisecond)
		b.Renewal = c.renewal * time.Millisecond
		g, err := d.c.Beat(d.v, b, d.now)
		if err != nil || g.For != c.want*time.Millisecond || d.c.LeaseEnd(groupOne) < g.For {
			t.Errorf("%+v: %+v, %v, over at %v", c, g, err, d.c.LeaseEnd(groupOne))
		}
	}
}

// The primary is back with a disk that was put back. r holds all writes, and answers a moment
// later.
func TestFailoverWaitsForASoundMemberWithTrouble(t *testing.T) {
	d := newDesk(t, Options{Lease: lease, AutoFailover: true}, sickStory(t))
	d.do(Shrink{On: d.on(), By: d.member("p"), Member: d.member("s")})
	d.says("r", HungDisk, false)
	n := d.v.Nodes["p"]
	n.Incarnation++
	d.do(Announce{n})
	cmds, _ := d.c.Step(d.v, d.now)
	d.do(cmds[0])
	id := d.group().Transition.ID
	_, _ = d.beat("p", false, Seal{Transition: id, LSN: 3, Restarted: true})
	d.step(lease / 2)
	_, _ = d.beat("r", false, Seal{Transition: id, LSN: 10})
	d.promoted("r", 1)
}

func TestKnownCauseComesBeforeUnknown(t *testing.T) {
	if got := (Health{Trouble: HungDisk, Sidelined: Unknown}).Ailment(); got != HungDisk {
		t.Errorf("got %v, want the cause that is known", got)
	}
}
