package node

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// housekeep expires entries while this node is primary, drops old tombstones, and frees memory that
// only bursts of writes need. It also starts eviction, and keeps track of starvation.
func (n *Node) housekeep(ctx context.Context) error {
	n.tasks.Go(n.Writes.KeepSpace)
	const every = 250 * time.Millisecond
	var rest time.Time // no search for expired entries before this time
	passed, archivesRead := 0, time.Now()
	var starvation starvationLog
	tombstones := purger{Node: n}
	tombstones.beginAge()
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
		if n.cfg.ID.Host() == string(n.cfg.ID) { // the first node speaks for its host
			starvation.note(n.log, delays.Own, time.Now())
		}
		n.ring.EndSlack(n.cfg.Stretch(n.cfg.LinkTimeout))
		s := n.state.Load()
		switch s.Machine.State {
		case replica.Primary:
			if s.Term != nil {
				if now := time.Now(); !now.Before(rest) {
					passed = n.Writes.ExpireDue(ctx, s.Term, passed)
					rest = now.Add(time.Duration(passed) * lookCost)
				}
				limit := min(s.Term.Committed(), n.sender.Pinned())
				tombstones.purge(limit)
			}
		case replica.Following:
			tombstones.purge(n.link.Commit())
		}
		tombstones.beginAge()
		if e, ok := n.engine.(storage.Settler); ok {
			n.tidied(e.Settle())
		}
		if time.Since(archivesRead) >= archivesEvery {
			archivesRead = time.Now()
			n.readArchives()
		}
	}
}

// tidied handles the outcome of a part of the housekeeping.
func (n *Node) tidied(err error) {
	if err != nil && !errors.Is(err, storage.ErrClosed) {
		n.fault(kverr.Both(kverr.ErrStorage, err))
	}
}

// lookCost is how long the search for expired entries rests for each entry that it has passed over.
// That is about fifty times what passing over it takes.
const lookCost = 20 * time.Microsecond
