package cluster

import (
	"errors"
	"testing"
	"time"
)

const (
	starvedBy = 100 * time.Millisecond
	long      = 16 * starvedBy // the lease for that delay
	longWait  = long * 105 / 100
	promised  = MaxUnstretched * 105 / 100
)

// starvedDesk has a group with the primary p and the replica r. All nodes have the same delay.
type starvedDesk struct {
	*desk
	delay time.Duration
}

func newStarvedDesk(t *testing.T) *starvedDesk {
	s := newStory(t, "p", "r")
	s.open("p", "r")
	d := &starvedDesk{desk: &desk{story: s, now: time.Minute}, delay: starvedBy}
	d.takeOver()
	d.c.AllowLease(long)
	return d
}

func (d *starvedDesk) takeOver() {
	d.c = NewController(Options{Lease: lease, AutoFailover: true}, d.v, d.now)
	d.c.UseDelays(func(NodeID) time.Duration { return d.delay })
}

// from completes a message of the primary.
func (d *starvedDesk) from(b Beat) Beat {
	b.Node, b.Incarnation = d.member("p"), d.v.Nodes["p"].Incarnation
	b.Group, b.Epoch, b.WantLease = groupOne, d.group().Epoch, true
	return b
}

func (d *starvedDesk) granted(b Beat, want time.Duration) {
	d.t.Helper()
	if g, err := d.c.Beat(d.v, d.from(b), d.now); err != nil || g.For != want {
		d.t.Fatalf("granted %v, want %v: %v", g.For, want, err)
	}
}

func (d *starvedDesk) release(b Beat) {
	d.t.Helper()
	if err := d.c.Release(d.v, b, d.now); err != nil {
		d.t.Fatal(err)
	}
}

func (d *starvedDesk) leaseLasts(want time.Duration) {
	d.t.Helper()
	if left := max(d.c.LeaseEnd(groupOne)-d.now, 0); left != want {
		d.t.Fatalf("the lease is over in %v, want %v", left, want)
	}
}

func TestLeaseStretchesUpToItsLimit(t *testing.T) {
	d := newStarvedDesk(t)
	d.takeOver()
	if need := d.c.LeaseNeeded(d.v); need != long {
		t.Errorf("a lease of %v is needed", need)
	}
	d.granted(Beat{Seq: 1}, lease)
	d.c.AllowLease(long / 2)
	d.granted(Beat{Seq: 2}, long/2)
	d.c.AllowLease(time.Hour)
	d.granted(Beat{Seq: 3}, long)
	d.leaseLasts(longWait)
	if d.c.Within(long-time.Millisecond, d.now) || !d.c.Within(long, d.now) {
		t.Error("Within does not compare with the lease")
	}
	d.delay = time.Hour
	d.granted(Beat{Seq: 4}, MaxStretchedLease)
}

// The answer with the short lease may be lost.
func TestShortGrantKeepsALongerLease(t *testing.T) {
	d := newStarvedDesk(t)
	d.granted(Beat{Seq: 2, Unstretched: true}, long)
	d.delay = 0
	d.granted(Beat{Seq: 3}, lease)
	d.leaseLasts(longWait)
	d.granted(Beat{Seq: 1, Unstretched: true}, lease) // it was overtaken
	d.leaseLasts(longWait)
	d.granted(Beat{Seq: 4, Unstretched: true}, lease)
	d.leaseLasts(promised)
	d.now += promised
	d.granted(Beat{Seq: 5, Unstretched: true}, lease)
	d.leaseLasts(wait)
}

// The primary may have a longer Options.Lease than the controller, and go by that for its promise.
func TestAnswerToAFailoverLeavesThePromisedLease(t *testing.T) {
	d := newStarvedDesk(t)
	d.c.Inherit(d.now, long)
	d.failover("")
	d.granted(Beat{Seq: 1, Unstretched: true, Transition: d.group().Transition.ID}, 0)
	d.leaseLasts(promised)
}

// The earlier coordinator has granted a long lease to heartbeat 9. All before it come late.
func TestLateMessagesKeepAnInheritedLease(t *testing.T) {
	d := newStarvedDesk(t)
	d.delay = 0
	d.c.Inherit(d.now, long)
	d.granted(Beat{Seq: 2, Answered: 1, Unstretched: true}, lease)
	d.granted(Beat{Seq: 4, Answered: 3, Unstretched: true}, lease)
	d.leaseLasts(longWait)
	d.release(d.from(Beat{Seq: 5, Answered: 3}))
	d.leaseLasts(longWait)
	d.granted(Beat{Seq: 6, Answered: 3, Unstretched: true}, lease)
	d.leaseLasts(longWait)
}

func TestInheritedLeaseEndsEarly(t *testing.T) {
	for name, end := range map[string]func(*starvedDesk){
		"by a heartbeat": func(d *starvedDesk) {
			d.granted(Beat{Seq: 11, Answered: 10, Unstretched: true}, lease)
			d.now += promised
		},
		"by a release": func(d *starvedDesk) { d.release(d.from(Beat{Seq: 11, Answered: 10})) },
		"by a release while an answer is under way": func(d *starvedDesk) {
			d.granted(Beat{Seq: 11, Answered: 10}, lease)
			d.release(d.from(Beat{Seq: 12, Answered: 10}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newStarvedDesk(t)
			d.delay = 0
			d.c.Inherit(d.now, long)
			d.granted(Beat{Seq: 10, Answered: 9}, lease)
			end(d)
			d.leaseLasts(0)
		})
	}
}

// A primary is cut off with a long lease, and no longer counts as alive. A copy of its machine
// starts, and closes again.
func TestLongLeaseOutlastsItsHolder(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		d := newStarvedDesk(t)
		d.granted(Beat{Seq: 1}, long)
		if inherited {
			d.takeOver()
			d.c.Inherit(d.now, long)
		}
		d.delay, d.now = 0, d.now+wait
		if err := d.c.Permit(d.v, d.v, Forget{Node: d.member("p")}, d.now); !errors.Is(err,
			ErrAlive) {
			t.Errorf("forget the holder: %v", err)
		}
		twin := d.v.Nodes["p"]
		twin.Incarnation += 100
		d.do(Announce{twin})
		d.release(d.from(Beat{Seq: 2}))
		d.release(Beat{Node: twin.MemberID(), Incarnation: twin.Incarnation, Seq: 3})
		d.leaseLasts(longWait - wait)
	}
}

// failsOver reports whether the controller begins a failover after so much silence of the primary.
func (d *starvedDesk) failsOver(after time.Duration) bool {
	d.t.Helper()
	d.now += after
	if _, err := d.beat("r", false, Seal{}); err != nil {
		d.t.Fatal(err)
	}
	cmds, _ := d.c.Step(d.v, d.now)
	return len(cmds) > 0
}

func TestPatienceEndsWithTheDelay(t *testing.T) {
	d := newStarvedDesk(t)
	if d.failsOver(long / 2) {
		t.Error("a starved primary is replaced")
	}
	d.step(lease / 2) // no event tells of the delay's end
	if d.delay = 0; !d.failsOver(0) {
		t.Error("a silent primary stays")
	}
}

func TestHeartbeatCountsFromItsArrival(t *testing.T) {
	d := newStarvedDesk(t)
	d.delay, d.now = 0, d.now+lease
	d.c.Hear(d.v, d.from(Beat{Seq: 1}), d.now)
	d.leaseLasts(wait - lease)
	if d.failsOver(wait-1) || !d.failsOver(1) {
		t.Error("the wait does not count from the heartbeat")
	}
}

func TestSuspectedHostGetsAThirdOfALease(t *testing.T) {
	for host, want := range map[string]time.Duration{"p": lease / 3, "other": wait} {
		d := newStarvedDesk(t)
		d.delay = 0
		d.c.Inherit(0, 0)
		d.c.Suspect(d.v, host, 0, d.now)
		if d.failsOver(want-1) || !d.failsOver(1) {
			t.Errorf("with %s suspected, the failover does not begin after %v", host, want)
		}
	}
}

// The election has taken a stretched lease already, and the wait must not begin anew.
func TestSuspectedHostGetsAThirdOfAStretchedLease(t *testing.T) {
	d := newStarvedDesk(t)
	d.now += 2 * long
	d.c.Inherit(0, 0)
	d.c.Suspect(d.v, "p", 0, d.now)
	if d.failsOver(long/3-1) || !d.failsOver(1) {
		t.Errorf("the failover does not begin after %v", long/3)
	}
}

// Two members are reset at once. The one that is refused goes on asking for a stretched lease.
func TestLastCopyIsKeptWhileStarved(t *testing.T) {
	d := newStarvedDesk(t)
	if err := d.c.permitReset(d.v, d.member("r"), d.now); err != nil {
		t.Fatal(err)
	}
	d.do(Forget{Node: d.member("r")})
	if err := d.c.permitReset(d.v, d.member("p"), d.now+long); !errors.Is(err, ErrRefused) {
		t.Errorf("reset the last copy: %v", err)
	}
}

// Open gives up on ErrAlive after one and a half leases, and goes on trying after ErrUnavailable.
func TestRestartWhileStarved(t *testing.T) {
	d := newStarvedDesk(t)
	next := d.v.Nodes["r"]
	next.Incarnation += 100
	for _, c := range []struct {
		silent time.Duration
		want   error
	}{{wait - 1, ErrAlive}, {wait, ErrUnavailable}, {long, nil}} {
		if err := d.c.Permit(d.v, d.v, Announce{next}, d.now+c.silent); !errors.Is(err, c.want) {
			t.Errorf("after %v of silence: %v", c.silent, err)
		}
	}
}
