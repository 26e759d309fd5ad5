//go:build heavy

package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/kvtest"
)

// Once in a run a voter may lose its vote: its directory is emptied, or an operator removes it, and
// it comes back with what it has. One only: with two, what the majority had decided would be gone.

// outcast is that voter.
type outcast struct {
	i       int
	emptied bool // its directory was; otherwise it was to be removed
	removed bool // and that was decided
}

// follow checks whatever a coordinator shows until it is closed: all of them belong to one cluster,
// which decides each version once.
func (v *voters) follow(id string, c *consensus.Coordinator) {
	v.followers.Go(func() {
		for view := range c.Watch(context.Background()) {
			if _, err := v.decided.Add(view, c.Status().Generation); err != nil {
				v.w.fail("the voter of %s: %v", id, err)
			}
		}
	})
}

// castOut lets a voter lose its vote now and then, in place of another fault.
func (w *trial) castOut(n int) bool {
	r := w.rng(5000 + uint64(n)) // of its own: the other faults stay what they are
	if !w.plan.raft || w.plan.wander || w.voters.outcast != nil || r.IntN(40) > 0 {
		return false
	}
	order := r.Perm(simNodes)
	if r.IntN(3) > 0 {
		// A voter that was down while another one was added does not vote for that one before it has
		// caught up. So operators add none until the emptied voter was replaced.
		if !w.voters.busy.CompareAndSwap(false, true) {
			return false
		}
		if w.voters.added {
			w.voters.busy.Store(false)
			return false
		}
		w.empty(n, r, order[0], order[1], order[2])
	} else {
		w.dismiss(n, r, order[0], order[1])
	}
	return true
}

// empty kills a node, and starts it again without its voter's directory. Often one of the others
// has missed what was decided last, and the one that has not is cut off by then: the emptied voter
// and the one that lags behind must not decide anything.
func (w *trial) empty(n int, r *rand.Rand, i, late, cut int) {
	behind := r.IntN(3) > 0
	if behind {
		w.does(n, "isolate", " %s", nodeID(late))
		w.net.Isolate(nodeID(late))
		time.Sleep(between(r, w.plan.lease, 3*w.plan.lease))
	}
	if w.hosts[i].node.Load() != nil {
		w.kill(n, i)
	}
	if w.hosts[i].node.Load() != nil {
		return // it may not die now
	}
	w.does(n, "empty voter", " of %s; %s lags behind: %v", nodeID(i), nodeID(late), behind)
	must(w.t, os.RemoveAll(w.voters.dirs[i]))
	w.voters.outcast = &outcast{i: i, emptied: true}
	if behind {
		w.healLinks()
		w.net.Isolate(nodeID(cut))
		d := between(r, 3*w.plan.lease, 6*w.plan.lease) // a restart takes one, and then waits for a majority
		w.operators.Go(func() {
			time.Sleep(d)
			w.healLinks()
		})
	}
	w.restart(i)
}

// dismiss removes a voter, before or after its node dies, and starts that again with all that it
// had.
func (w *trial) dismiss(n int, r *rand.Rand, i, j int) {
	dead := r.IntN(2) == 0
	if dead && w.hosts[i].node.Load() != nil {
		w.kill(n, i)
	}
	w.does(n, "dismiss voter", " of %s", nodeID(i))
	out := &outcast{i: i}
	w.voters.outcast = out
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	err := w.voters.opened[observer].RemoveVoter(ctx, kvtest.ID(i))
	out.removed = err == nil
	w.trace.add("remove the voter of %s: %v", nodeID(i), err)
	if other := w.hosts[j].node.Load(); w.hosts[i].node.Load() == nil && other != nil {
		w.trace.add("forget %s: %v", nodeID(i), other.Forget(ctx, kvtest.ID(i)))
	}
	if !dead {
		w.kill(n, i)
	}
	if w.hosts[i].node.Load() == nil {
		w.restart(i)
	}
}

// replace is what a patient operator does when all faults have ended: who has lost its state is
// removed, and another becomes a voter in its place. Who was removed has stayed out until then.
func (v *voters) replace() {
	out := v.outcast
	if out == nil {
		return
	}
	ctx := within(v.w.t, repairLimit)
	ask, id := v.opened[observer], kvtest.ID(out.i)
	if out.removed && v.votes(ctx, id) {
		v.w.fail("the voter of %s was removed, and is one again", id)
	}
	if out.emptied && !v.settled(ctx, out.i) {
		return
	}
	v.must(ctx, "remove the voter of "+id, func() error { return ask.RemoveVoter(ctx, id) })
	v.Of(extra)
	v.must(ctx, "add a voter", func() error { return ask.AddVoter(ctx, consensus.Peer{ID: "extra", Addr: v.more.Addr()}) })
	v.added = true
	time.Sleep(v.w.plan.lease) // whoever asks for a vote asks several times
	if v.votes(ctx, id) || !v.votes(ctx, "extra") {
		v.w.fail("the voter of %s was replaced, and is one again, or the new one is not", id)
	}
}

// settled waits until an emptied voter was refused, or taken in anew. The second leaves nothing to
// do.
func (v *voters) settled(ctx context.Context, i int) (refused bool) {
	for {
		s := v.opened[i].Status()
		switch {
		case errors.Is(s.Err, consensus.ErrStateLost):
			v.w.trace.add("the emptied voter of %s was refused", nodeID(i))
			return true
		case s.Applied > 0:
			v.w.trace.add("the emptied voter of %s was taken in anew", nodeID(i))
			return false
		case ctx.Err() != nil:
			v.w.fail("the emptied voter of %s was neither refused nor taken in: %v", nodeID(i), s)
			return false
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (v *voters) votes(ctx context.Context, id string) bool {
	var list []consensus.Peer
	v.must(ctx, "list the voters", func() (err error) {
		list, err = v.opened[observer].Voters(ctx)
		return err
	})
	return slices.ContainsFunc(list, func(p consensus.Peer) bool { return p.ID == id })
}

// must repeats what may be repeated while its outcome is not known.
func (v *voters) must(ctx context.Context, what string, do func() error) {
	err := do()
	for errors.Is(err, cluster.ErrUnavailable) && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
		err = do()
	}
	v.w.trace.add("repair: %s: %v", what, err)
	if err != nil {
		v.w.t.Fatalf("%s: %v", what, err)
	}
}
