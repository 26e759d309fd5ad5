//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
)

// follower keeps a mirror with Follow. It belongs to one goroutine.
type follower struct {
	mirror
	// A brief follower begins anew again and again, so that faults hit it while it copies. Any other
	// stays for as long as its node, so that nothing repairs a wrong copy.
	brief   bool
	ofTrail bool

	least int         // the last step that was acknowledged at Reset
	order *trailOrder // from Complete on
}

func (w *trial) startFollower(stream uint64, f *follower) {
	f.name = fmt.Sprintf("Follow(%q)", f.prefix)
	w.keepMirror(stream, &f.mirror, func(ctx context.Context, r *rand.Rand, n *kv.Node) {
		w.followThrough(ctx, r, n, f)
	})
}

// followThrough makes one call of Follow.
func (w *trial) followThrough(ctx context.Context, r *rand.Rand, n *kv.Node, f *follower) {
	if f.brief {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, between(r, 0, 2*time.Second))
		defer cancel()
	}
	id, began := n.Status().ID, false
	for e, err := range n.Follow(ctx, []byte(f.prefix), kv.KeysOnly()) {
		if err != nil {
			if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) && !errors.Is(err, kv.ErrStorage) {
				w.fail("%s through %s ends: %v", f.name, id, err)
			}
			return
		}
		if began = began || e.Reset; !began {
			w.fail("%s through %s begins with %+v", f.name, id, e)
			return
		}
		if err := w.takeFollowed(n, f, e); err != nil {
			w.fail("%s through %s: %v", f.name, id, err)
			return
		}
		// The writers go on between two pages, and between the scan and the log.
		if !f.whole && (e.Reset || len(f.keys) == 1) {
			delay(ctx, between(r, 0, 150*time.Millisecond))
		}
	}
	w.fail("%s through %s ends without an error", f.name, id)
}

// takeFollowed applies an event, and checks it.
func (w *trial) takeFollowed(n *kv.Node, f *follower, e kv.Event) error {
	switch {
	case e.Reset:
		f.begin(map[string]kv.Version{}, false)
		f.least, f.order = int(w.trail.acked.Load()), nil
	case e.Complete && f.whole:
		return errors.New("a copy is complete twice")
	case e.Complete:
		w.trace.add("%s through %s is complete with %d keys", f.name, n.Status().ID, len(f.keys))
		f.begin(f.keys, true)
		if f.ofTrail && w.plan.keepsTrail() {
			f.order = orderAfter(f.keys)
			return w.completeAtOneMoment(n, f)
		}
	case e.Key != nil:
		if f.apply(e); f.order != nil {
			return f.order.take(e)
		}
	}
	return nil
}

// completeAtOneMoment checks a copy of the trail. Groups only split, so lanes that share a group in
// the newest view have always shared one.
func (w *trial) completeAtOneMoment(n *kv.Node, f *follower) error {
	v := w.newest()
	if own := n.View(); own.Version > v.Version { // the node is stopped
		v = own
	}
	if err := w.trail.isMoment(f.keys, v, f.least); err != nil {
		return fmt.Errorf("the complete copy is of no moment: %w", err)
	}
	return nil
}
