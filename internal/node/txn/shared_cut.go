package txn

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
)

// A cut across groups holds writes for a round trip. If each query made its own, a few busy readers
// would hold them all the time. So the queries of a node that wait for a cut of one prefix share
// the next, and the node rests between two. None joins a cut that has begun, because that could
// lack a write which was acknowledged before the query.

// sharedRest is how many times as long as a shared cut has taken, the next one waits.
const sharedRest = 4

// sharedCuts are the cuts that queries wait for.
type sharedCuts struct {
	mu sync.Mutex
	// next has an entry for each prefix for which makeCuts is running. It is nil while nobody waits.
	next map[string]*sharedCut
}

type sharedCut struct {
	users atomic.Int32  // the queries, and makeCuts
	done  chan struct{} // closed once one of the next two is set
	tx    *Tx           // has pinned all groups, and reads nothing
	err   error
}

// release ends the snapshot after its last user.
func (c *sharedCut) release() {
	if c.users.Add(-1) == 0 && c.tx != nil {
		c.tx.end()
	}
}

// readSharedCut calls f with a snapshot of all groups.
func (svc *Service) readSharedCut(ctx context.Context, prefix []byte, f func(*Tx) error) error {
	c := svc.joinCut(prefix)
	defer c.release()
	select {
	case <-c.done:
	case <-ctx.Done():
		return ctx.Err()
	case <-svc.Tasks.Context().Done():
		return kverr.ErrClosed
	}
	if c.err != nil {
		return c.err
	}
	tx := &Tx{svc: svc, ctx: ctx, id: c.tx.id, mode: conflict.Cut, prefix: prefix}
	tx.memory = new(memory)
	tx.query.pins = true
	for _, t := range c.tx.known() {
		own := *t
		own.ends = true // release does that
		tx.tokens = append(tx.tokens, &own)
	}
	_, err := tx.run(f)
	return err
}

// joinCut returns the next cut of a prefix, which the caller has to release.
func (svc *Service) joinCut(prefix []byte) *sharedCut {
	cuts, name := &svc.cuts, string(prefix)
	cuts.mu.Lock()
	defer cuts.mu.Unlock()
	c, isRunning := cuts.next[name]
	if c == nil {
		c = &sharedCut{done: make(chan struct{})}
		c.users.Add(1)
		cuts.next[name] = c
	}
	c.users.Add(1)
	if !isRunning {
		svc.Tasks.Go(func(ctx context.Context) { svc.makeCuts(ctx, name) })
	}
	return c
}

// makeCuts makes one cut of a prefix after the other, until no query waits.
func (svc *Service) makeCuts(ctx context.Context, prefix string) {
	for c := svc.cuts.take(prefix); c != nil; c = svc.cuts.take(prefix) {
		tx, err := svc.cut(ctx,
			cutRequest{prefix: []byte(prefix), slots: cluster.AllSlots(), ofQuery: true})
		if err != nil && ctx.Err() != nil {
			err = kverr.ErrClosed
		}
		c.tx, c.err = tx, err
		close(c.done)
		c.release()
		if err == nil {
			_ = svc.Tasks.Sleep(ctx, sharedRest*tx.held) // the next cut fails if the node has closed
		}
	}
}

// take returns the cut that queries wait for, and lets no more join it. If it returns nil, the
// caller must end.
func (cuts *sharedCuts) take(prefix string) *sharedCut {
	cuts.mu.Lock()
	defer cuts.mu.Unlock()
	c := cuts.next[prefix]
	if c == nil {
		delete(cuts.next, prefix)
		return nil
	}
	cuts.next[prefix] = nil
	return c
}
