package write

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// sweepEvery is how often a node looks for receipts whose time is over. Each turn costs the primary
// one record for each slot that has some.
const sweepEvery = 10 * time.Second

// SweepReceipts drops old receipts. The primary raises the cutoffs of their slots through the log.
// Every member then drops what lies below the cutoffs in its own store. So no store lacks a receipt
// unless it also refuses the receipt's ID.
func (srv *Server) SweepReceipts(ctx context.Context) error {
	t := time.NewTicker(sweepEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if s := srv.state.Load().Machine.State; s != replica.Primary && s != replica.Following {
			continue
		}
		if srv.engine.Reserve(0) != nil { // a commit on a full disk would fail the node
			continue
		}
		now := srv.cfg.Earliest()
		due := append(srv.engine.DueReceipts(now), srv.dueAhead(now)...)
		if s := srv.state.Serving.Load(); s != nil && len(due) > 0 {
			srv.raiseCutoffs(ctx, s, due)
		}
		srv.env.Tidied(srv.engine.DropReceipts(due))
	}
}

// dueAhead returns the slots whose cutoff lies far in the future, because a clock was ahead. New
// receipts have to lie behind the cutoff, and would pile up until then. So such a cutoff moves on
// by itself, at half the speed of the clock, which catches up with it in the end.
func (srv *Server) dueAhead(now int64) (due []storage.DueSlot) {
	const endOfTime = 1<<48 - 2 // times in IDs have 48 bits
	for _, last := range srv.engine.DueReceipts(endOfTime) {
		if last.Cutoff <= now+(request.KeptGiven+request.MaxIDAge).Milliseconds() {
			continue
		}
		e, _, _ := srv.engine.Get(last.Slot, record.CutoffKey(last.Slot), nil)
		if cutoff := record.CutoffTime(e.Value); cutoff > now {
			last.Cutoff = min(last.Cutoff, cutoff+sweepEvery.Milliseconds()/2)
			due = append(due, last)
		}
	}
	return due
}

// raiseCutoffs raises the cutoffs of the slots that this node serves, and waits until its store has
// them. What fails is left for the next turn.
func (srv *Server) raiseCutoffs(ctx context.Context, s *state.Ownership, due []storage.DueSlot) {
	last := cluster.LSN(0)
	for _, d := range due {
		if !s.Writable.Has(d.Slot) {
			continue
		}
		lsn, err := srv.raiseCutoff(s.Term, d)
		srv.FaultOfStore(err)
		if err != nil {
			return
		}
		last = max(last, lsn)
	}
	ctx, cancel := context.WithTimeout(ctx, sweepEvery)
	defer cancel()
	_ = s.Term.WaitHere(ctx, last)
}

func (srv *Server) raiseCutoff(r *insync.Term, d storage.DueSlot) (cluster.LSN, error) {
	srv.engine.Lock(d.Slot.Shard())
	defer srv.engine.Unlock(d.Slot.Shard())
	if srv.CutoffLocked(d.Slot) >= d.Cutoff {
		return 0, nil
	}
	return srv.CommitLocked(r, []record.Record{record.NewCutoff(d.Slot, d.Cutoff)})
}

// CutoffLocked returns the time up to which the receipts of a slot may be gone.
func (srv *Server) CutoffLocked(slot cluster.Slot) int64 {
	e, _ := srv.engine.Current(slot, record.CutoffKey(slot))
	return record.CutoffTime(e.Value)
}
