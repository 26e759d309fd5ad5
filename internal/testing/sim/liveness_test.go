//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/replica"
)

// A liveness run does not heal every fault before it asks for progress. After some of the usual
// faults it picks a core of hosts that suffices, and makes the others sick for good. The core must
// then serve as if they were dead. In the end all is healed, and checked as in any run on kvhost.

const (
	// After grace, and catchUp if a member of the core is not in sync, no request may fail.
	grace, catchUp = 10 * time.Second, 3 * time.Second
	// pauseShare is the share of the time after that which a client may spend in slow requests.
	pauseShare = 0.02
	// A run ends as soon as all checks hold, so most are short. One pause or one change of roles
	// proves nothing, however. So a run may go on for overtime longer than roles must rest.
	overtime = 2 * time.Minute
)

// outlast is the part of a liveness run in which hosts are sick for good.
func (w *trial) outlast() {
	sick := w.chooseSick()
	core := w.fleet.CoreWithout(sick...)
	s := &sickness{w: w, core: core, before: w.roles(core)}
	from := time.Now().Add(grace)
	if w.fleet.Lags(core) {
		from = from.Add(catchUp)
	}
	s.sick = append(s.sick, w.fallSick(sick[0], w.plan.live.ailments, core))
	for _, i := range sick[1:] {
		// Its links to the first are bad too. A slow primary stays if it alone reaches a host.
		others := append(slices.Clone(core), sick[0])
		s.sick = append(s.sick, w.fallSick(i, drawAilments(w.rng(13100)), others))
	}
	// The promise begins after the present lease. If the host has a further fault, its hand-over
	// may first fail, which takes as long.
	from = from.Add(s.sick[0].lease * time.Duration(min(len(w.plan.live.ailments), 2)))
	w.trace.add("for good: %v; the core must serve in %v", s, time.Until(from))
	s.probes = w.startProbes(core, from)
	err := s.observe()
	if s.probes.stop(); err == nil {
		err = s.loseEachOther()
	}
	if err != nil {
		w.fail("%v [%v; now %s]", err, s, w.roles(core))
	}
	for _, p := range s.sick {
		p.cured = true
	}
	w.heal()
	for _, p := range s.sick {
		w.fleet.Cure(p.i)
	}
}

// chooseSick returns the hosts that are to fall sick, at a moment at which the others suffice.
func (w *trial) chooseSick() (sick []int) {
	for i := range w.fleet.Len() { // the usual faults may have left a node Failed
		for _, n := range w.fleet.Host(i).Nodes() {
			if n.Status().State == replica.Failed {
				w.fleet.Bury(i)
				w.fleet.Cure(i)
				break
			}
		}
	}
	if w.plan.live.calm {
		w.fleet.Rest()
	} else if slices.Contains(w.plan.live.ailments, "slow-link") {
		// A host that has just restarted must see its links first, or it takes them for long ones.
		time.Sleep(3 * time.Second)
	}
	r, arranged, starved := w.rng(13200), false, time.Time{}
	w.await(200*time.Millisecond, func() error {
		// The promise begins after the present lease. Those of an earlier starvation last for up to
		// half a minute, until its reports have ended and some heartbeats have shortened them.
		for _, h := range w.hosts {
			if d := h.reports.Delays(); d.Own > 0 || len(d.Hosts) > 0 {
				starved = time.Now()
			}
		}
		if time.Since(starved) < 2*w.plan.lease {
			return errors.New("a host has only just counted as starved")
		}
		hosts := slices.DeleteFunc(w.fleet.CoreWithout(),
			func(i int) bool { return isWorker(i) || w.fleet.Idle(i) })
		r.Shuffle(len(hosts), func(a, b int) { hosts[a], hosts[b] = hosts[b], hosts[a] })
		i := slices.MaxFunc(hosts, func(a, b int) int { return w.fitness(a) - w.fitness(b) })
		if sick = []int{i}; w.fleet.Idle(rig.Spare) {
			sick = append(sick, rig.Spare)
		}
		if err := w.fleet.Suffices(w.fleet.CoreWithout(sick...)); err != nil || arranged {
			return err
		}
		w.arrange(i)
		arranged = true
		return errors.New("the roles were only just arranged")
	})
	return sick
}

// fitness is the higher, the better the roles of a host fit those that the plan gives the sick one.
// The lead of the voters counts more, because arrange cannot move it.
func (w *trial) fitness(i int) (points int) {
	leads := w.fleet.Host(i).Coordinator().Status().Leader == w.hosts[i].id()
	if leads == w.plan.live.leader {
		points += 2
	}
	if (w.leader() == i) == w.plan.live.primary {
		points++
	}
	return points
}

// arrange hands the main group over to host i or away from it, as the plan says. That may fail. In
// a calm run, the primary then gets time to learn how fast its replicas are when they are well.
func (w *trial) arrange(i int) {
	g, _ := mainGroup(w.newest())
	wanted := func(m cluster.MemberID) bool {
		return (rig.Index(m.Node) == i) == w.plan.live.primary
	}
	if to, n := slices.IndexFunc(g.InSync(), wanted), w.fleet.Find(g.Primary.Node); to >= 0 &&
		n != nil && !wanted(g.Primary) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*w.plan.lease)
		defer cancel()
		heir := g.InSync()[to].Node
		w.trace.add("hand-over to %s: %v", heir, n.HandOver(ctx, string(heir)))
	}
	if w.plan.live.calm {
		time.Sleep(3 * time.Second)
	}
}

// roles says who is primary, and whom a host of the core takes for the voters' leader.
func (w *trial) roles(core rig.Core) string {
	var primaries []string
	v := w.newest()
	for _, id := range v.GroupIDs() {
		primaries = append(primaries, string(v.Groups[id].Primary.Node))
	}
	return fmt.Sprintf("primary %q, leader %q", strings.Join(primaries, " "),
		w.fleet.Host(core[0]).Coordinator().Status().Leader)
}

// sickness is the time in which hosts are sick for good.
type sickness struct {
	w      *trial
	core   rig.Core
	sick   []*sickHost
	before string // the roles when it began
	probes *probes

	term    uint64 // of the voters
	elected time.Time
}

func (s *sickness) String() (text string) {
	for _, p := range s.sick {
		text += p.story + "; "
	}
	return text + "at first " + s.before
}

// observe lets time pass until all checks hold, or until one has failed for good. Each error begins
// with the name of its check.
func (s *sickness) observe() error {
	quiet := s.w.plan.live.quiet
	// Over a link that seldom loses a frame, a member passes its probation by chance, and relapses.
	// That gets rarer as the probation doubles, so a long rest takes several minutes to come.
	limit := quiet + max(overtime, 8*quiet)
	for {
		s.w.schedule.Pass(250 * time.Millisecond)
		changed, watched := s.lastChange(), time.Since(s.probes.from)
		failure, paused, slowest := s.probes.seen()
		var err error
		switch {
		case failure != "":
			return fmt.Errorf("progress: %s", failure)
		case watched <= 0:
			continue
		case paused.Seconds() > pauseShare*watched.Seconds():
			err = fmt.Errorf("latency: requests of more than %v add up to %v of %v; last, %s",
				s.w.plan.promptly(), paused, watched, slowest)
		case time.Since(changed) < quiet:
			err = fmt.Errorf("rest: for %v, roles and in-sync sets have not rested for %v",
				watched, quiet)
		default:
			err = s.named()
		}
		if err == nil && watched >= quiet {
			s.w.trace.add("the core has served for %v, with pauses of %v", watched, paused)
			return nil
		}
		if watched >= limit || paused.Seconds() > pauseShare*limit.Seconds() {
			return err
		}
	}
}

// lastChange returns when a role or an in-sync set last changed. An election counts too.
func (s *sickness) lastChange() time.Time {
	if now := s.w.fleet.Host(s.core[0]).Coordinator().Status(); now.Term != s.term {
		s.w.trace.add("voters: term %d, leader %q", now.Term, now.Leader)
		s.term, s.elected = now.Term, time.Now()
	}
	if changed := s.w.fleet.RolesChanged(); changed.After(s.elected) {
		return changed
	}
	return s.elected
}

// named checks that the view of a core host shows each copy on a sick host as sick or out of sync.
func (s *sickness) named() error {
	v := s.w.fleet.Host(s.core[0]).Coordinator().View()
	for _, p := range s.sick {
		for _, g := range v.Groups {
			if !s.probes.writeTo(g) { // it has split since they began, and may be idle
				continue
			}
			for _, m := range g.Members {
				well := m.InSync && m.Health.Ailment() == cluster.Well
				if well && p.harms && rig.Index(m.Node) == p.i {
					return fmt.Errorf("naming: %s takes %s for well in %v",
						nodeID(s.core[0]), m.Node, g)
				}
			}
		}
	}
	return nil
}
