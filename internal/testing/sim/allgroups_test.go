//go:build heavy

package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
)

// groupsWatcher keeps a mirror of the trail with Watch and AllGroups, as GapError describes it. It
// takes its position from node to node, also to those that are in no group or in another one. It
// belongs to one goroutine.
type groupsWatcher struct {
	mirror
	at    kv.Position
	order *trailOrder // since the last gap
}

func (w *trial) startGroupsWatcher(stream uint64) {
	g := &groupsWatcher{mirror: mirror{name: "a watch of all groups", prefix: w.trail.prefix}}
	w.keepMirror(stream, &g.mirror, func(ctx context.Context, r *rand.Rand, n *kv.Node) {
		ctx, cancel := context.WithTimeout(ctx, between(r, 5*time.Millisecond, time.Second))
		defer cancel()
		if g.whole || g.scan(ctx, n) == nil {
			w.watchGroups(ctx, r, n, g)
		}
	})
}

// scan reads all that is older than the position.
func (g *groupsWatcher) scan(ctx context.Context, n *kv.Node) (err error) {
	if g.at == "" {
		if g.at, err = n.Position(ctx, kv.AllGroups()); err != nil {
			return err
		}
	}
	keys, err := scanVersions(ctx, n, g.prefix, kv.Linearizable())
	g.begin(keys, err == nil)
	g.order = orderAfter(nil)
	return err
}

// watchGroups makes one call of Watch. It often leaves in the middle of a batch.
func (w *trial) watchGroups(ctx context.Context, r *rand.Rand, n *kv.Node, g *groupsWatcher) {
	id := n.Status().ID
	opts := []kv.WatchOption{kv.AllGroups(), kv.Progress(50 * time.Millisecond)}
	for e, err := range n.Watch(ctx, []byte(g.prefix), g.at, opts...) {
		if gap, ok := errors.AsType[*kv.GapError](err); ok {
			w.trace.add("%s through %s: %v", g.name, id, gap)
			g.at = gap.Resume
			g.begin(nil, false)
			return
		}
		if err != nil {
			if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) && !errors.Is(err, kv.ErrStorage) {
				w.fail("%s through %s from %s ends: %v", g.name, id, g.at, err)
			}
			return
		}
		if g.at = e.Position(); e.Key == nil {
			continue
		}
		g.apply(e)
		if !e.Deleted && stepOf(string(e.Key)) < trailLength {
			continue // of seedTrail: the position was taken in a view that had no group yet
		}
		if err := g.order.take(e); err != nil && w.plan.keepsTrail() {
			w.fail("%s through %s yields %v", g.name, id, err)
		}
		if r.IntN(10) == 0 {
			return
		}
	}
}
