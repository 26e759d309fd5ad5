//go:build heavy

package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/testing/rig"
)

// ailment is a kind of fault that a host keeps for good.
type ailment struct {
	name string // a property for -plan
	part string // a host has at most one ailment of each part
}

var ailments = []ailment{
	{"slow-disk", "disk"}, {"hung-disk", "disk"}, {"full-disk", "disk"}, {"read-only", "disk"},
	{"slow-link", "link"}, {"lossy-link", "link"}, {"flapping", "link"}, {"one-way", "link"},
	{"dead-pair", "link"}, {"closed-port", "port"},
	{"starving", "process"}, {"stopping", "process"}, {dead, "process"},
}

// dead is the ailment to which all others are compared. It shows that the checks can pass.
const dead = "dead"

func isAilment(name string) bool {
	return slices.ContainsFunc(ailments, func(a ailment) bool { return a.name == name })
}

// drawAilments returns the names of one to three ailments, mostly of one.
func drawAilments(r *rand.Rand) (names []string) {
	var parts []string
	for range pick(r, 1, 1, 1, 1, 2, 2, 3) {
		switch a := pick(r, ailments...); {
		case a.name == dead && names == nil:
			return []string{dead}
		case a.name != dead && !slices.Contains(parts, a.part):
			names, parts = append(names, a.name), append(parts, a.part)
		}
	}
	return names
}

// sickHost is a host that is sick for good. Only the test's goroutine changes it.
type sickHost struct {
	*host
	r     *rand.Rand
	core  rig.Core
	story string        // its faults, for messages
	lease time.Duration // if its faults stretch its leases
	flush time.Duration // if its disk is slow
	harms bool
	cured bool
}

// fallSick gives host i some ailments.
func (w *trial) fallSick(i int, names []string, core rig.Core) *sickHost {
	p := &sickHost{host: w.hosts[i], r: w.rng(13000 + uint64(i)), core: core}
	var all []string
	for _, name := range names {
		details, harms := p.begin(name)
		all, p.harms = append(all, name+details), p.harms || harms
		total.events.Add(name)
	}
	// A host that does not reach the voters' leader cannot say that its disk is full.
	p.harms = p.harms && !slices.Contains(names, "dead-pair")
	p.story = fmt.Sprintf("%s has %s", p.id(), strings.Join(all, " and "))
	return p
}

// begin gives the host an ailment. It returns the details for messages, and whether the fault is
// certain to harm a group that waits for the host. Only then must the view name the host.
func (p *sickHost) begin(name string) (details string, harms bool) {
	return map[string]func() (string, bool){
		"slow-disk": p.slowDisk, "hung-disk": p.hungDisk, "full-disk": p.fullDisk,
		"read-only": p.readOnly, "slow-link": p.slowLink, "lossy-link": p.lossyLink,
		"flapping": p.flapping, "one-way": p.oneWay, "dead-pair": p.deadPair,
		"closed-port": p.closedPort, "starving": p.starving, "stopping": p.stopping, dead: p.dead,
	}[name]()
}

// spread returns a duration from least to most. It favours the short ones.
func (p *sickHost) spread(least, most time.Duration) time.Duration {
	return between(p.r, least, pick(p.r, min(3*least, most), max(most/4, least), most)).
		Round(time.Millisecond)
}

func (p *sickHost) slowDisk() (string, bool) {
	d := p.spread(max(20*time.Millisecond, p.w.plan.promptly()), 2*time.Second)
	p.w.fleet.HarmDisk(p.i, false)
	p.w.fleet.SlowDisk(p.i, d)
	p.flush = d
	return fmt.Sprintf(" (%v)", d), true
}

func (p *sickHost) hungDisk() (string, bool) {
	p.w.fleet.HarmDisk(p.i, false)
	p.w.fleet.HangForGood(p.i)
	return "", true
}

func (p *sickHost) fullDisk() (string, bool) {
	free := pick[int64](p.r, 0, 100, 160, 220, 400) // one in each step of datadir.Space
	p.w.fleet.HarmDisk(p.i, true)
	p.w.fleet.FillDisk(p.i, free<<20)
	return fmt.Sprintf(" (%d MiB free)", free), true
}

func (p *sickHost) readOnly() (string, bool) {
	p.w.fleet.HarmDisk(p.i, false)
	p.w.fleet.MakeReadOnly(p.i)
	return "", true
}

// The directions of a host's links.
const inward, outward, bothWays = "in", "out", "both ways"

// links calls do for the host's link with each host of the core.
func (p *sickHost) links(direction string, do func(from, to int)) {
	for _, j := range p.core {
		if direction != inward {
			do(p.i, j)
		}
		if direction != outward {
			do(j, p.i)
		}
	}
}

func (p *sickHost) cut(from, to int) { p.w.net.Cut(nodeID(from), nodeID(to)) }

func (p *sickHost) slowLink() (string, bool) {
	d := p.spread(50*time.Millisecond, 400*time.Millisecond)
	way := pick(p.r, inward, outward, bothWays)
	p.links(way, func(from, to int) { p.w.fleet.SlowLink(from, to, d) })
	return fmt.Sprintf(" (%v, %s)", d, way), true
}

func (p *sickHost) lossyLink() (string, bool) {
	share, way := pick(p.r, 0.02, 0.1, 0.3), pick(p.r, inward, outward, bothWays)
	p.links(way, func(from, to int) { p.w.fleet.LossyLink(from, to, share) })
	return fmt.Sprintf(" (%v, %s)", share, way), false // a new connection may cost next to nothing
}

func (p *sickHost) flapping() (string, bool) {
	breaks := p.r.IntN(2) == 0
	details := p.nowAndThen(func() {
		if p.links(bothWays, p.w.fleet.DeadLink); breaks {
			p.links(outward, p.cut)
		}
	}, func() { p.links(outward, p.w.fleet.HealLink) })
	return fmt.Sprintf(" (%s, connections break: %v)", details, breaks), true
}

func (p *sickHost) oneWay() (string, bool) {
	way := pick(p.r, inward, outward)
	p.links(way, p.w.fleet.DeadLink)
	return fmt.Sprintf(" (dead: %s)", way), true
}

// deadPair harms nobody if both hosts are replicas. Nor can anybody tell which of them is sick.
func (p *sickHost) deadPair() (string, bool) {
	j := pick(p.r, slices.DeleteFunc(slices.Clone(p.core), isWorker)...)
	p.w.fleet.DeadLink(p.i, j)
	p.w.fleet.DeadLink(j, p.i)
	return fmt.Sprintf(" (with %s)", nodeID(j)), false
}

func isWorker(i int) bool { return i == rig.Worker }

// closedPort harms nobody if the host itself dials the connections that it needs.
func (p *sickHost) closedPort() (string, bool) {
	silent, breaks := p.r.IntN(2) == 0, p.r.IntN(3) > 0
	if p.w.fleet.ClosePort(p.i, silent); breaks {
		p.links(outward, p.cut)
	}
	return fmt.Sprintf(" (silent: %v, connections break: %v)", silent, breaks), false
}

func (p *sickHost) starving() (string, bool) {
	most := p.spread(100*time.Millisecond, 3*time.Second)
	p.scheduler.starve(time.Hour, most, rand.New(rand.NewPCG(p.r.Uint64(), 0)))
	p.report(most, time.Hour)
	p.lease = sched.Stretch(0, most)
	return fmt.Sprintf(" (up to %v late)", most), true
}

func (p *sickHost) stopping() (string, bool) {
	return fmt.Sprintf(" (%s)", p.nowAndThen(p.gate.close, p.resume)), true
}

func (p *sickHost) dead() (string, bool) {
	p.w.fleet.Bury(p.i)
	return "", true
}

// nowAndThen calls down and up in turn, until the host is cured. It returns the rhythm.
func (p *sickHost) nowAndThen(down, up func()) string {
	bad := p.spread(600*time.Millisecond, 4*time.Second)
	good := p.spread(500*time.Millisecond, 5*time.Second)
	var again func()
	again = func() {
		if p.cured {
			return
		}
		p.w.trace.add("%s is away for %v", p.id(), bad)
		down()
		p.w.schedule.After(bad, up)
		p.w.schedule.After(bad+good, again)
	}
	again()
	return fmt.Sprintf("%v away, %v back", bad, good)
}
