package node

import (
	"context"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// rollCall finds members that are gone, also in a group without writes. A member is gone if the
// coordinator has not heard from it for a lease, and it does not answer the primary either. A
// member that is alive but slow, or cut off from only one of the two, is not gone: it has
// LagTimeout to make progress. A member stops being gone when either of the two hears from it
// again.
type rollCall struct {
	n      *Node
	from   cluster.LivenessReporter
	silent map[cluster.MemberID]bool // members that were asked, and whether they gave no answer
}

// callRoll looks for members that are gone while this node is primary, until ctx ends.
func (n *Node) callRoll(ctx context.Context) error {
	from, ok := n.coord.(cluster.LivenessReporter)
	if !ok {
		return nil
	}
	c := rollCall{n: n, from: from, silent: map[cluster.MemberID]bool{}}
	t := time.NewTimer(time.Hour) // set before each wait
	defer t.Stop()
	for {
		moved := n.state.Moved.Wait()
		var next <-chan time.Time
		if s := n.state.Load(); s.Machine.State == replica.Primary &&
			s.Term != nil && s.Term.Expects() {
			t.Reset(c.look(ctx, s.Term))
			next, moved = t.C, nil
		}
		select {
		case <-next:
		case <-moved:
		case <-ctx.Done():
			return nil
		}
	}
}

// look checks every member once, and returns when to do so again. If the coordinator has not heard
// from a member for a while, the primary asks the member itself before the coordinator gives it up.
// So the answer is known by then.
func (c *rollCall) look(ctx context.Context, r *insync.Term) time.Duration {
	lease := c.n.cfg.Lease()
	margin := max(lease/4, time.Millisecond)
	lctx, cancel := c.n.cfg.WithTimeout(ctx, max(lease/2, time.Millisecond))
	alive, err := c.from.Liveness(lctx, r.Group)
	cancel()
	if err != nil {
		return margin
	}
	next := lease
	var doubtful []cluster.MemberID
	for id, left := range alive {
		switch gone := r.IsGone(id); {
		case id == r.Self || !gone && !r.Requires(id) && !r.KeepsOut(id):
		case left > margin:
			delete(c.silent, id)
			if r.SetGone(id, false) {
				c.n.drv.kick() // it may be proposed for the set again
			}
			next = min(next, left-margin)
		case gone:
		case left > 0 || !c.silent[id]:
			doubtful = append(doubtful, id)
			// It answers the primary, and only the coordinator does not hear it.
			if _, asked := c.silent[id]; left == 0 && asked {
				left = margin
			}
			next = min(next, max(left, time.Millisecond))
		default:
			// If it comes back and only the coordinator does not hear it, it has to be asked again.
			delete(c.silent, id)
			r.SetGone(id, true)
			if r.Requires(id) {
				c.n.log.Log(c.n.incidentLevel(),
					"a member of the in-sync set is gone, it is proposed out", "member", id.Node)
			}
			c.n.health.kick()
		}
	}
	began := time.Now()
	c.ask(ctx, doubtful, max(next, margin/2))
	return max(next-time.Since(began), time.Millisecond)
}

// ask records which members answer within the duration timeout.
func (c *rollCall) ask(ctx context.Context, members []cluster.MemberID, timeout time.Duration) {
	if len(members) == 0 {
		return
	}
	began := time.Now()
	ctx, cancel := c.n.cfg.WithTimeout(ctx, timeout)
	defer cancel()
	nodes := c.n.coord.View().Nodes
	answers := make([]bool, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			answers[i] = c.n.cfg.Greeter().IsThere(ctx,
				transport.Peer{ID: m.Node, Addr: nodes[m.Node].Addr})
		})
	}
	wg.Wait()
	for i, m := range members {
		c.silent[m] = !answers[i] && !c.n.sender.Heard(m, began)
	}
}
