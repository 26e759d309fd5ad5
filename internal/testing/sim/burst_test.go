//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// In a burst, callers arrive faster than a group can replicate, whether or not earlier ones have
// their answers. Each tries again if it fails. Virtual processors and disks have no limit, so all
// links are narrow meanwhile. Some plans on kvhost have bursts among their faults, and one more
// when the cluster is well again.

const (
	burstTries   = 3
	largestBurst = 6 << 10 // of the values
)

// burst is what is drawn for one burst.
type burst struct {
	rate             int64 // of each link, in bytes a second
	size             int   // of each value
	load             int   // as a multiple of the rate
	length, deadline time.Duration
}

func drawBurst(r *rand.Rand) burst {
	return burst{rate: pick[int64](r, 100<<10, 200<<10), size: pick(r, 4<<10, largestBurst),
		load: pick(r, 2, 3, 5), length: between(r, time.Second, 3*time.Second),
		deadline: pick(r, time.Second, time.Second, 2*time.Second)}
}

// burstLog holds the outcome of each try. Each has a key of its own, and all are in one slot.
type burstLog struct {
	next     atomic.Int64
	mu       sync.Mutex
	outcomes map[string]outcome
}

// strikeBurst may add a burst to a fault.
func (w *trial) strikeBurst(n int) {
	r := w.rng(14000 + uint64(n)) // of its own: the other faults stay what they are
	if !w.plan.bursts || r.IntN(4) > 0 {
		return
	}
	b := drawBurst(r)
	w.does(n, "burst", " %+v", b)
	w.limitLinks(b.rate)
	w.operators.Go(func() { w.offer(b, r) })
	lasts := b.length + burstTries*b.deadline
	w.disturbed(lasts)
	w.schedule.After(lasts, func() { w.limitLinks(0) })
}

func (w *trial) limitLinks(rate int64) {
	for i := range w.hosts {
		for j := range i {
			w.net.Rate(nodeID(i), nodeID(j), rate)
		}
	}
}

// offer returns when all callers have their answers, and tells how many have succeeded.
func (w *trial) offer(b burst, r *rand.Rand) int64 {
	var callers sync.WaitGroup
	var succeeded atomic.Int64
	gap := time.Second * time.Duration(b.size) / time.Duration(b.rate*int64(b.load))
	for began := time.Now(); time.Since(began) < b.length; time.Sleep(between(r, 0, 2*gap)) {
		if n := w.someone(r); n != nil {
			callers.Go(func() {
				for range burstTries {
					if w.tryInBurst(n, b) == nil {
						succeeded.Add(1)
						return
					}
				}
			})
		}
	}
	callers.Wait()
	return succeeded.Load()
}

func (w *trial) tryInBurst(n *kv.Node, b burst) error {
	ctx, cancel := context.WithTimeout(context.Background(), b.deadline)
	defer cancel()
	l := &w.burstLog
	key := fmt.Sprintf("burst-{burst}-%d", l.next.Add(1))
	err := n.Set(ctx, []byte(key), make([]byte, b.size))
	if errors.Is(err, kv.ErrOverloaded) {
		total.events.Add("overloaded in a burst")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.outcomes == nil {
		l.outcomes = map[string]outcome{}
	}
	l.outcomes[key] = outcomeOf(err)
	return err
}

// burstCalmly offers a burst to a cluster that is well. That must make it slow, and no more. The
// promise is made for the default time-outs, and starvation is reported for a while after its end.
func (w *trial) burstCalmly() {
	if !w.plan.bursts || !w.plan.defaults || w.plan.starve {
		return
	}
	r := w.rng(14999)
	b := drawBurst(r)
	w.trace.add("a calm burst %+v", b)
	total.events.Add("calm burst")
	w.limitLinks(b.rate)
	defer w.limitLinks(0)
	before, began := w.newest(), time.Now()
	succeeded := w.offer(b, r)
	w.trace.add("%d callers have succeeded in %v", succeeded, time.Since(began))
	if fit := int64(b.length.Seconds()*float64(b.rate)) / int64(b.size); succeeded < fit/2 {
		w.fail("burst: %d callers have succeeded, and the links carry %d writes", succeeded, fit)
	}
	time.Sleep(2 * b.deadline)
	for i := range w.fleet.Len() {
		if err := w.tryInBurst(w.fleet.Node(i), b); err != nil {
			w.fail("burst: two deadlines after its end, a write through %s: %v", nodeID(i), err)
		}
	}
	for id, g := range w.newest().Groups {
		for _, m := range g.Members {
			old, _ := before.Groups[id].Member(m.Node)
			sick := m.Health.Ailment() != cluster.Well || m.Health.Declines && !old.Health.Declines
			// A copy that the planner adds meanwhile has a backlog, and may hold writers up.
			if sick && old.InSync {
				w.fail("burst: load alone has made %s sick in %v", m.Node, g)
			}
		}
	}
}

// finishBursts checks that each acknowledged try has happened, and none that was refused.
func (w *trial) finishBursts() {
	if len(w.burstLog.outcomes) == 0 {
		return
	}
	stored := map[string]bool{}
	for it, err := range w.first().Scan(within(w.t, time.Minute), []byte("burst-"),
		kv.Linearizable()) {
		must(w.t, err)
		stored[string(it.Key)] = true
	}
	for key, out := range w.burstLog.outcomes {
		switch {
		case out == done && !stored[key]:
			w.fail("%q was acknowledged, and is lost", key)
		case out == failed && stored[key]:
			w.fail("%q was refused, and has been written", key)
		}
	}
}
