//go:build heavy

package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/rig"
)

const (
	probePause   = 200 * time.Millisecond
	probeTimeout = 10 * time.Second // kvhost's default Patience
)

// promptly is twice the time that a request takes if the sick hosts are dead. It then goes to the
// primary, to a replica and back, and the disks of the core take no time.
func (p plan) promptly() time.Duration { return max(2*4*p.latency, 15*time.Millisecond) }

// probes write and read through the hosts of the core, one probe for each group.
type probes struct {
	core rig.Core
	from time.Time // requests that begin before this may fail or be slow
	stop func()
	all  []*probe

	mu      sync.Mutex
	failure string // of the first request that has failed
}

func (w *trial) startProbes(core rig.Core, from time.Time) *probes {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	p := &probes{core: core, from: from, stop: func() { cancel(); running.Wait() }}
	v, probed := w.newest(), map[cluster.GroupID]bool{}
	for i := 0; i < 100 && len(probed) < len(v.Groups); i++ {
		key := mainKey("probe", i)
		if g, _ := v.Owner(cluster.KeySlot(key)); !probed[g.ID] {
			probed[g.ID] = true
			one := &probe{probes: p, w: w, key: key}
			p.all = append(p.all, one)
			running.Go(func() { one.run(ctx) })
		}
	}
	return p
}

// writeTo reports whether a probe's key is in a group.
func (p *probes) writeTo(g cluster.Group) bool {
	return slices.ContainsFunc(p.all,
		func(one *probe) bool { return g.Slots.Has(cluster.KeySlot(one.key)) })
}

// seen returns the first failure, the longest time that one probe has spent in slow requests, and
// the last of those requests. One that has not returned yet counts too.
func (p *probes) seen() (failure string, paused time.Duration, last string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, one := range p.all {
		spent, story := one.spent, one.lastSlow
		if waits := time.Since(one.asked); !one.asked.IsZero() && waits > one.w.plan.promptly() {
			spent, story = spent+waits, fmt.Sprintf("%s has waited for %v", one.request, waits)
		}
		if spent > paused {
			paused, last = spent, story
		}
	}
	return p.failure, paused, last
}

// probe is the only writer of a key.
type probe struct {
	*probes
	w     *trial
	key   []byte
	wrote kv.Version

	// probes.mu guards these. They cover only the requests that count.
	spent    time.Duration // in slow requests
	lastSlow string
	request  string    // the one under way
	asked    time.Time // when it began; zero if there is none
}

// run goes from host to host. After a slow request it stays, and does not pause. So it measures a
// pause in full, and the store sees a writer that is held up, while a fast cluster costs little.
func (p *probe) run(ctx context.Context) {
	for turn := 0; ctx.Err() == nil; {
		i := p.core[turn%len(p.core)]
		slowWrite, slowRead := p.ask(ctx, i, "write", p.write), p.ask(ctx, i, "read", p.read)
		if !slowWrite && !slowRead {
			turn++
			delay(ctx, probePause)
		}
	}
}

func (p *probe) write(ctx context.Context, n *kv.Node) error {
	v, err := p.w.put(ctx, n, p.key, fmt.Sprintf("%300s", p.w.history.fresh()))
	if err == nil {
		p.wrote = v
	}
	return err
}

func (p *probe) read(ctx context.Context, n *kv.Node) error {
	if p.wrote.IsZero() {
		return nil
	}
	items, err := n.GetMany(ctx, [][]byte{p.key}, kv.Linearizable())
	if err == nil && later(p.wrote, items[0].Version) {
		p.w.fail("%q was acknowledged at %v, and is at %q", p.key, p.wrote, items[0].Version)
	}
	return err
}

// ask makes one request through host i, and reports whether it was slow.
func (p *probe) ask(
	run context.Context, i int, what string, do func(context.Context, *kv.Node) error,
) (slow bool) {
	began, limit := time.Now(), probeTimeout
	story := fmt.Sprintf("a %s of %s through %s", what, p.key, nodeID(i))
	if began.Before(p.from) {
		limit = min(limit, p.from.Sub(began))
	} else {
		p.begin(story)
	}
	ctx, cancel := context.WithTimeout(run, limit)
	defer cancel()
	err := do(ctx, p.w.fleet.Node(i))
	if run.Err() != nil {
		return false
	}
	took := time.Since(began)
	if story = fmt.Sprintf("%s took %v", story, took); err != nil {
		story = fmt.Sprintf("%s and failed: %v", story, err)
	}
	if err != nil || took > probePause {
		p.w.trace.add("%s", story)
	}
	p.end(story, took, err)
	return took > p.w.plan.promptly()
}

func (p *probe) begin(request string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.request, p.asked = request, time.Now()
}

func (p *probe) end(story string, took time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asked.IsZero() {
		return
	}
	if p.asked = (time.Time{}); err != nil && p.failure == "" {
		p.failure = story
	}
	if took > p.w.plan.promptly() {
		p.spent, p.lastSlow = p.spent+took, story
	}
}
