//go:build heavy

package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A split is most at risk while some nodes know of it and others do not. So when one is proposed,
// some hear of no new views for a while. Their leases and links go on.

// View is the coordinator's, or the last one from before the node went deaf.
func (f *flaky) View() cluster.View {
	if !f.w.plan.split {
		return f.Coordinator.View()
	}
	if f.h.deafFor() > 0 {
		return f.hear(cluster.View{})
	}
	return f.hear(f.Coordinator.View())
}

// hear returns the newest view that the node was given, v included.
func (f *flaky) hear(v cluster.View) cluster.View {
	f.mu.Lock()
	defer f.mu.Unlock()
	if v.Version >= f.heard.Version {
		f.heard = v
	}
	return f.heard
}

func (h *host) deafFor() time.Duration { return time.Until(time.Unix(0, h.deaf.Load())) }

func (f *flaky) Propose(ctx context.Context, c cluster.Command) (v cluster.View, err error) {
	if split, ok := c.(cluster.Split); ok && f.w.faulty.Load() {
		v, err = f.proposeSplit(ctx, split)
	} else {
		v, err = f.propose(ctx, c)
	}
	f.hear(v)
	return v, err
}

func (f *flaky) proposeSplit(ctx context.Context, c cluster.Split) (cluster.View, error) {
	f.w.growth.proposing(ctx)
	x, d := f.dice()
	if x < 0.2 {
		f.w.trace.add("a split is overtaken")
		copies := 1 + f.View().Groups[c.Group].Copies%2
		_, _ = f.Coordinator.Propose(ctx, cluster.SetCopies{On: c.On, Copies: copies})
		return f.propose(ctx, c)
	}
	for _, h := range f.w.hosts {
		if y, longer := f.dice(); x < 0.5 && (h == f.h || y < 0.3) {
			deaf := d / 2
			if h != f.h {
				deaf += longer / 2
			}
			f.w.trace.add("%s hears no views for %v", h.id(), deaf)
			h.deaf.Store(time.Now().Add(deaf).UnixNano())
		}
	}
	v, err := f.propose(ctx, c)
	if x < 0.4 {
		f.w.trace.add("lost answer to a split: %v", err)
		return cluster.View{}, fmt.Errorf("%w: %w", cluster.ErrUnavailable, errLostAnswer)
	}
	return v, err
}
