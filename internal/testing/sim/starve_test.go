//go:build heavy

package sim

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/transport"
)

// firstStarvedSeed is the first seed whose plan is mostly about starved schedulers. The last one
// comes before firstSplitSeed.
const firstStarvedSeed = 500_000

// scheduler makes the goroutines of one host wake up late, as in a process whose processors are
// busy. Each wake-up is late by a random time of its own, so goroutines overtake one another.
//
// Go has no hook for a wake-up. But computing takes no virtual time. So if time has passed since a
// goroutine was last at a gate, it has waited for something: a timer, a channel or the network. It
// pays for that at the next gate, before it reads the clock or does anything that others can see.
type scheduler struct {
	mu    sync.Mutex
	spell *spell // the present or last one
	// spared has the goroutines that call into the node on behalf of the simulation, and must see
	// it as it is.
	spared *sync.Map
}

// spell is a time in which a host is starved.
type spell struct {
	until time.Time
	most  time.Duration // by which a wake-up is late
	r     *rand.Rand
	ran   map[string]time.Time // when each goroutine last had its turn
	over  chan struct{}
}

// starve replaces the present spell.
func (s *scheduler) starve(length, most time.Duration, r *rand.Rand) {
	s.relieve()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spell = &spell{until: time.Now().Add(length), most: most, r: r,
		ran: map[string]time.Time{}, over: make(chan struct{})}
}

// relieve ends the spell, and lets all goroutines run.
func (s *scheduler) relieve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.spell; p != nil && time.Now().Before(p.until) {
		p.until = time.Now()
		close(p.over)
	}
}

// starvedUntil returns the end of the present or last spell, in Unix ns.
func (s *scheduler) starvedUntil() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spell == nil {
		return 0
	}
	return s.spell.until.UnixNano()
}

// turn returns when the calling goroutine may run. The caller holds no mutex. s may be nil.
func (s *scheduler) turn() {
	if s == nil || s.starvedUntil() <= time.Now().UnixNano() {
		return
	}
	id := goroutineID()
	if _, ok := s.spared.Load(id); ok {
		return
	}
	s.mu.Lock()
	p, now, late := s.spell, time.Now(), time.Duration(0)
	if now.After(p.ran[id]) {
		late = min(between(p.r, 0, p.most), p.until.Sub(now))
		p.ran[id] = now.Add(late)
	}
	s.mu.Unlock()
	if late > 0 {
		select {
		case <-time.After(late):
		case <-p.over:
		}
	}
}

func goroutineID() string {
	var b [32]byte // "goroutine 18 [running]:"
	return string(bytes.Fields(b[:runtime.Stack(b[:], false)])[1])
}

// spare lets the calling goroutine look at starved nodes without being delayed.
func (w *trial) spare() { w.spared.Store(goroutineID(), true) }

// starveHosts starves one host or all, now and then. It reports whether that takes the place of
// fault n, which it does only in plans that are about starving.
func (w *trial) starveHosts(n int) bool {
	r := w.rng(12000 + uint64(n)) // of its own: the other faults stay what they are
	oneIn, leases := 6, time.Duration(2)
	if w.plan.starved {
		oneIn, leases = 2, 4
	}
	if !w.plan.starve || r.IntN(oneIn) > 0 {
		return false
	}
	hosts, who := w.hosts, "all"
	if r.IntN(3) > 0 {
		i := r.IntN(len(hosts))
		if p := w.leader(); r.IntN(2) == 0 && p >= 0 {
			i = p
		}
		hosts, who = hosts[i:i+1], hosts[i].id()
	}
	lease := w.plan.lease
	most := pick(r, lease/50, lease/10, lease/3, lease, 3*time.Second)
	length := between(r, most, 2*most+leases*lease)
	reported := most
	if w.plan.misreport {
		reported = pick(r, most, 0, lease/4, lease, 10*most)
	}
	w.does(n, "starve", " %s for %v, each wake-up by up to %v, reported as %v",
		who, length, most, reported)
	w.disturbed(length)
	for _, h := range hosts {
		if h.end.Load() == nil { // it has not been added yet
			continue
		}
		h.scheduler.starve(length, most, rand.New(rand.NewPCG(r.Uint64(), 0)))
		h.report(reported, length)
	}
	if w.plan.starved {
		time.Sleep(between(r, 0, length))
	}
	return w.plan.starved
}

// starvable is a voter's transport. It is starved with its node, but not stopped.
type starvable struct {
	*stoppable
	*reports
}

func newStarvable(t transport.Transport, s *scheduler, r *reports) starvable {
	return starvable{&stoppable{Transport: t, gate: &gate{scheduler: s}}, r}
}

// NodeID implements transport.Identified.
func (t starvable) NodeID() cluster.NodeID { return t.Transport.(transport.Identified).NodeID() }

// A goroutine that compares a timer with its node's clock sees the delay. It pays once for each
// wake-up, and nothing after the spell.
func TestStarvedTimersFireLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scheduler{spared: new(sync.Map)}
		c := &stoppableClock{clock.New(), &gate{scheduler: s}}
		late := func() time.Duration {
			due := c.Now() + time.Millisecond
			time.Sleep(time.Millisecond)
			return c.Now() - due
		}
		s.starve(time.Minute, time.Second, rand.New(rand.NewPCG(1, 0)))
		if a, b := late(), late(); min(a, b) <= 0 || max(a, b) > time.Second || a == b {
			t.Errorf("two timers are late by %v and %v", a, b)
		}
		if before, after := c.Now(), c.Now(); after != before {
			t.Errorf("a goroutine that has not waited is delayed by %v", after-before)
		}
		if s.relieve(); late() != 0 {
			t.Error("a timer is late after the spell")
		}
	})
}
