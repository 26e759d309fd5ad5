package watch

import (
	"context"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// commitPoints asks groups for their commit points, with one query per group at a time. Callers
// share the next query, not the one that is under way: its answer may be older than their call.
// mu is taken before the lock of wait.Tasks, and under no other lock.
type commitPoints struct {
	mu   sync.Mutex
	next map[cluster.GroupID]*query // has the groups that are being asked; nil if nobody waits
}

// query is answered when done is closed.
type query struct {
	done   chan struct{}
	answer feedBatch
	err    error
}

// ask returns the commit point of a group. ctx must end when the node closes.
func (c *commitPoints) ask(
	ctx context.Context, svc *Service, g cluster.GroupID,
) (feedBatch, error) {
	c.mu.Lock()
	q, running := c.next[g]
	if q == nil {
		if c.next == nil {
			c.next = map[cluster.GroupID]*query{}
		}
		q = &query{done: make(chan struct{})}
		c.next[g] = q
	}
	if !running {
		svc.tasks.Go(func(ctx context.Context) { c.run(ctx, svc, g) })
	}
	c.mu.Unlock()
	select {
	case <-q.done:
		return q.answer, q.err
	case <-ctx.Done():
		return feedBatch{}, ctx.Err()
	}
}

// run asks a group for as long as somebody waits.
func (c *commitPoints) run(ctx context.Context, svc *Service, g cluster.GroupID) {
	for q := c.take(g); q != nil; q = c.take(g) {
		q.err = svc.feedOnce(ctx, feedRequest{Group: g}, func(b feedBatch) error {
			q.answer = b
			return nil
		})
		close(q.done)
	}
}

func (c *commitPoints) take(g cluster.GroupID) *query {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.next[g]
	c.next[g] = nil
	if q == nil {
		delete(c.next, g)
	}
	return q
}

// commitPoint returns a committed position that is not before anything that a linearizable read has
// shown before the call.
func (w *watch) commitPoint(ctx context.Context) (feedBatch, error) {
	svc := w.svc
	ctx, cancel := svc.cfg.WithTimeout(ctx, svc.cfg.LinkTimeout)
	defer cancel()
	if _, _, err := w.poll(ctx, nil); err != nil {
		return feedBatch{}, err
	}
	s := svc.state.Load()
	var least cluster.LSN
	var err error
	if s.Term != nil && s.Machine.State != replica.Following {
		err = svc.lease.Confirm(ctx, s.Term, svc.log.Last())
	} else {
		err = svc.link.WaitFresh(ctx, 0)
		least = svc.engine.Base().LSN
	}
	for err == nil {
		moved, committed := svc.state.Moved.Wait(), svc.log.Commits.Wait()
		if ok, _ := w.begin(w.from); !ok || svc.state.Load() != s {
			return feedBatch{}, kverr.ErrLookAgain
		}
		if w.at >= least {
			return feedBatch{Epoch: s.Machine.Epoch, At: w.position(),
				Slots: svc.coord.View().Groups[w.group].Slots}, nil
		}
		select {
		case <-moved:
		case <-committed:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return feedBatch{}, err
}
