package node

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// housekeep expires entries while this node is primary, drops old tombstones, and frees memory that
// only bursts of writes need. It also starts eviction, and keeps track of starvation.
func (n *Node) housekeep(ctx context.Context) error {
	if c, ok := n.cache(); ok {
		n.tasks.Go(func(ctx context.Context) { n.keepRoom(ctx, c) })
	}
	const every = 250 * time.Millisecond
	var rest time.Time // no search for expired entries before this time
	passed := 0
	var starvation starvationLog
	t := time.NewTimer(every)
	defer t.Stop()
	// This is not a ticker. After a late turn, the next one would come early, and Settle would take
	// writers for idle.
	for ; ; t.Reset(every) {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		delays := n.cfg.Delays()
		n.state.Peak.Note(delays.Max(), time.Now())
		n.load.look(delays, time.Now())
		if n.cfg.ID.Host() == string(n.cfg.ID) { // the first node speaks for its host
			starvation.note(n.log, delays.Own, time.Now())
		}
		n.ring.EndSlack(n.cfg.Stretch(n.cfg.LinkTimeout))
		s := n.state.Load()
		switch s.Machine.State {
		case replica.Primary:
			if s.Term != nil {
				if now := time.Now(); !now.Before(rest) {
					passed = n.expireDue(ctx, s.Term, passed)
					rest = now.Add(time.Duration(passed) * lookCost)
				}
				limit := min(s.Term.Committed(), n.sender.Pinned())
				n.purge(limit)
			}
		case replica.Following:
			n.purge(n.link.Commit())
		}
		if e, ok := n.cfg.Engine.(storage.Settler); ok {
			n.tidied(e.Settle())
		}
	}
}

func (n *Node) purge(limit cluster.LSN) {
	n.tidied(n.engine.Purge(limit, n.cfg.TombstoneBytes))
}

// tidied handles the outcome of a part of the housekeeping.
func (n *Node) tidied(err error) {
	if err != nil && !errors.Is(err, storage.ErrClosed) {
		n.fault(kverr.Both(kverr.ErrStorage, err))
	}
}

// expireDue appends the deletions of entries that have expired. It does so in several steps, so
// that writers get their turn.
//
// It passes over entries in slots that this node does not serve, and leaves them as they are. The
// engine returns these each time, perhaps before others, so expireDue has to ask for more. passed
// is how many of them the last call found. expireDue returns how many it found this time.
func (n *Node) expireDue(ctx context.Context, r *insync.Term, passed int) int {
	const run = 256
	begun := n.cfg.Wall() // what expires later is for the next turn
	for ctx.Err() == nil && !r.Fenced.Load() {
		want := run + passed
		keys, _ := n.engine.Due(min(begun, n.cfg.Wall()), want)
		s := n.state.Serving.Load()
		if s == nil || s.Term != r {
			return passed
		}
		last := cluster.LSN(0)
		passed = 0
		for _, k := range keys {
			if !s.Writable.Has(k.Slot) {
				passed++
				continue
			}
			lsn, _, err := n.expire(r, k.Slot, k.Key)
			if err != nil {
				return passed
			}
			last = max(last, lsn)
		}
		// Before the deletions are committed, the engine would return the same entries again. It may
		// return fewer than asked for although there are more, so go on until none is deleted.
		if len(keys) < want && last == 0 || r.WaitHere(ctx, last) != nil {
			return passed
		}
		if passed == want {
			passed *= 2 // only such entries so far: look further
		}
	}
	return passed
}
