//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// reports holds the scheduling delays that one host knows of, as a TCP transport does.
type reports struct {
	mu        sync.Mutex
	own       report
	heard     map[string]report
	stretched time.Time // until when a time-out may run that one of them has stretched
}

// report is a delay, and the time in which it counts.
type report struct {
	delay       time.Duration
	from, until time.Time
}

func (r report) counts() bool {
	return r.delay > 0 && !time.Now().Before(r.from) && time.Now().Before(r.until)
}

// Delays implements cluster.DelayReporter.
func (r *reports) Delays() (d cluster.Delays) {
	r.mu.Lock()
	defer r.mu.Unlock()
	longest := time.Duration(0)
	if r.own.counts() {
		d.Own, longest = r.own.delay, r.own.delay
	}
	for host, heard := range r.heard {
		if heard.counts() {
			if d.Hosts == nil {
				d.Hosts = map[string]time.Duration{}
			}
			d.Hosts[host], longest = heard.delay, max(longest, heard.delay)
		}
	}
	if end := time.Now().Add(sched.Stretch(0, longest)); longest > 0 && end.After(r.stretched) {
		r.stretched = end
	}
	return d
}

func (r *reports) stretchedUntil() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stretched.IsZero() {
		return 0
	}
	return r.stretched.UnixNano()
}

// hear takes the report of another host, which sends one every so often.
func (r *reports) hear(host string, delay, every time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.heard == nil {
		r.heard = map[string]report{}
	}
	r.heard[host] = report{delay, time.Now(), time.Now().Add(3 * max(delay, every))}
}

func (r *reports) measures(own report) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.own == own && own.counts()
}

// report makes the host measure a delay during a spell of the given length, in place of the last
// one. Its meter notices the delay a little late, and remembers it for a while.
func (h *host) report(delay, length time.Duration) {
	w, now := h.w, time.Now()
	late, every := w.plan.lease/10, w.plan.lease/5
	delay = min(delay, sched.MaxDelay)
	own := report{delay, now.Add(late), now.Add(length + delay + w.plan.lease/2)}
	h.reports.mu.Lock()
	if h.reports.own.counts() {
		own.from = now
	}
	h.reports.own = own
	h.reports.mu.Unlock()
	if delay == 0 {
		return
	}
	peers := map[cluster.NodeID]*reports{}
	for _, peer := range w.hosts {
		peers[nodeID(peer.i)] = &peer.reports
	}
	if w.voters != nil {
		peers["extra"] = &w.voters.reports
	}
	delete(peers, nodeID(h.i))
	w.reporters.Go(func() {
		for time.Sleep(late); h.reports.measures(own); time.Sleep(every) {
			for id, peer := range peers {
				w.reporters.Go(func() {
					if h.reaches(id) {
						peer.hear(h.id(), delay, every)
					}
				})
			}
		}
	})
}

// reaches reports whether the host runs and gets through to a peer. It takes as long as the link.
func (h *host) reaches(id cluster.NodeID) bool {
	if h.gate.isShut() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.w.plan.lease)
	defer cancel()
	_, err := (*h.end.Load()).Dial(ctx, transport.Peer{ID: id}, "nobody-listens")
	return errors.Is(err, transport.ErrNoHandler)
}

// Starved hosts that report their delay are slow, not dead. Without the reports they fail over.
func TestStarvationCausesNoFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range uint64(testkit.BySize(2, 4, 40)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if failsOver(t, seed, true) {
				t.Error("a failover has begun")
			}
		})
	}
	// A seed does not fix how goroutines take turns, so now and then a run outlasts the spell.
	for range 5 {
		if failsOver(t, 0, false) {
			return
		}
	}
	t.Error("the spell is too mild: it causes no failover without reports either")
}

// A starved replica leaves the in-sync set, also if it leads the voters, and comes back afterwards.
func TestStarvedReplicaIsSidelined(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for seed := range uint64(testkit.BySize(1, 2, 20)) {
		w := &trial{seed: seed, dir: t.TempDir(), plan: plan{raft: true, starve: true, auto: true,
			lease: time.Second, logBytes: 1 << 20, tombs: 1 << 20}}
		synctest.Test(t, func(t *testing.T) {
			w.begin(t)
			w.open()
			defer w.end(w.watch())
			w.seedData()
			w.awaitLevel()
			before, _ := mainGroup(w.c.Coordinator.View())
			inSyncAfter := func(pause time.Duration, want int) {
				time.Sleep(pause)
				g, _ := mainGroup(w.c.Coordinator.View())
				if len(g.InSync()) != want || g.Epoch != before.Epoch {
					t.Errorf("seed %d: want %d members in sync: %v", seed, want, g)
				}
			}
			const most, length = 300 * time.Millisecond, 8 * time.Second
			h := w.hosts[1+seed%2]
			h.scheduler.starve(length, most, w.rng(5))
			h.report(most, length)
			inSyncAfter(length, simNodes-1)
			inSyncAfter(14*time.Second, simNodes)
		})
	}
}

// failsOver starves the primary, or with odd seeds all hosts, and reports whether a failover began.
func failsOver(t *testing.T, seed uint64, reported bool) (began bool) {
	w := &trial{seed: seed, dir: t.TempDir(), plan: plan{raft: true, starve: true, auto: true,
		lease: time.Second, logBytes: 1 << 20, tombs: 1 << 20}}
	synctest.Test(t, func(t *testing.T) {
		w.begin(t)
		w.open()
		defer w.end(w.watch())
		w.seedData()
		w.awaitLevel()
		before, _ := mainGroup(w.c.Coordinator.View())
		r := w.rng(5)
		most, length := between(r, time.Second, sched.MaxDelay), 15*time.Second
		for _, h := range w.hosts[:1+seed%2*(simNodes-1)] {
			h.scheduler.starve(length, most, rand.New(rand.NewPCG(r.Uint64(), 0)))
			if reported {
				h.report(most, length)
			}
		}
		time.Sleep(length + 3*most + 4*w.plan.lease) // the reports end too
		after, _ := mainGroup(w.c.Coordinator.View())
		began = after.Epoch != before.Epoch || after.Transition.Kind != cluster.NoTransition
	})
	if began && reported {
		w.trace.Print(t)
	}
	return began
}
