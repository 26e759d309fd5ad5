package node

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// sweepEvery is how often a node looks for receipts whose time is over. Each turn costs the primary
// one record for each slot that has some.
const sweepEvery = 10 * time.Second

// sweepReceipts drops old receipts. The primary raises the cutoffs of their slots through the log.
// Every member then drops what lies below the cutoffs in its own store. So no store lacks a receipt
// unless it also refuses the receipt's ID.
func (n *Node) sweepReceipts(ctx context.Context) error {
	t := time.NewTicker(sweepEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if s := n.state.Load().machine.State; s != replica.Primary && s != replica.Following {
			continue
		}
		due := n.engine.DueReceipts(n.wall())
		if s := n.serving.Load(); s != nil && len(due) > 0 {
			n.raiseCutoffs(ctx, s, due)
		}
		n.tidied(n.engine.DropReceipts(due))
	}
}

// raiseCutoffs raises the cutoffs of the slots that this node serves, and waits until its store has
// them. What fails is left for the next turn.
func (n *Node) raiseCutoffs(ctx context.Context, s *ownership, due []storage.DueSlot) {
	last := cluster.LSN(0)
	for _, d := range due {
		if !s.slots.has(d.Slot) {
			continue
		}
		lsn, err := n.raiseCutoff(s.reign, d)
		if errors.Is(err, ErrStorage) {
			n.fault(err)
		}
		if err != nil {
			return
		}
		last = max(last, lsn)
	}
	ctx, cancel := context.WithTimeout(ctx, sweepEvery)
	defer cancel()
	_ = s.reign.waitHere(ctx, last)
}

func (n *Node) raiseCutoff(r *reign, d storage.DueSlot) (cluster.LSN, error) {
	n.engine.Lock(d.Slot.Shard())
	defer n.engine.Unlock(d.Slot.Shard())
	if n.cutoffLocked(d.Slot) >= d.Cutoff {
		return 0, nil
	}
	return n.commitLocked(r, []record.Record{record.NewCutoff(d.Slot, d.Cutoff)})
}

// cutoffLocked returns the time up to which the receipts of a slot may be gone.
func (n *Node) cutoffLocked(slot cluster.Slot) int64 {
	e, _ := n.engine.Current(slot, record.CutoffKey(slot))
	return record.CutoffTime(e.Value)
}
