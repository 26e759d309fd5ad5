//go:build heavy

package kvbalance

import (
	"context"
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// decider decides on the view of a world.
type decider struct {
	cluster.Coordinator
	w *world
}

func (d decider) Propose(_ context.Context, c cluster.Command) (v cluster.View, err error) {
	d.w.v, err = d.w.v.Apply(c)
	return d.w.v, err
}

// A host that is cut off takes all others for gone, also the spare that has got its copy.
func TestOldViewForgetsNoMember(t *testing.T) {
	w := newWorld(t, 1, 3, 0, cluster.Placement{Copies: 3})
	w.add(3)
	old := w.v
	w.set(0, gone)
	w.settle()
	r := runner{Options: Options{Coordinator: decider{w: w}}}
	for _, s := range Plan(old, Hosts{name(0): {}, name(3): {Gone: true}}, w.sizes) {
		if _, forgets := s.Command.(cluster.Forget); forgets {
			if err := r.take(t.Context(), old, s); !errors.Is(err, cluster.ErrStaleCommand) {
				t.Fatalf("%v: %v\n%v", s, err, w.v)
			}
			return
		}
	}
	t.Fatal("nothing was to be forgotten")
}
