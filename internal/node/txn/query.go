package txn

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
)

// This file has the runs with which a query of a table sees one moment, although its caller has
// asked for no transaction.

// queryRun is the part of a Tx that concerns such a query. It is zero in every other run.
type queryRun struct {
	isTry     bool        // its reads count only at its end, so only then are they verified
	readsOnce bool        // it is a try that expects to end with its first read
	pins      bool        // it is a snapshot, and tells its primaries that it is a query's
	first     *firstRead  // set if its first read pins that
	hasLeft   atomic.Bool // it has tried to read a slot that it has not pinned
}

// Try calls f once, as an optimistic run that only reads. It reads the copy on this host if there
// is one, and takes no locks. If it returns false, the reads may not have been of one moment, and
// the caller drops what f has found.
//
// With readsOnce, it asks the primary. That takes one round trip, as the check of a local read
// does, and an outdated copy cannot void it. A primary that answers a whole read ends the run at
// once, which spares a message. If f reads again, Try returns false.
func (svc *Service) Try(ctx context.Context, readsOnce bool, f func(*Tx)) (done bool, _ error) {
	tx := &Tx{svc: svc, ctx: ctx, id: request.RunID{Age: svc.newAge()}}
	tx.memory = memories.Get().(*memory)
	tx.query.isTry = true
	tx.query.readsOnce = readsOnce
	tx.local.on = svc.MayReadLocally() && !readsOnce
	_, err := tx.run(func(tx *Tx) error {
		f(tx)
		if tx.spoiled() != nil || len(tx.known()) < 2 { // a lone primary has checked each read
			return nil
		}
		return tx.checkAll(func(*token) bool { return true })
	})
	tx.recycle()
	if err == nil {
		return true, nil
	}
	// Another way of reading would wait for the same primary.
	hasWaited := tx.local.unadopted != nil || errors.Is(err, kverr.ErrNoOwner)
	if hasWaited && !isLoss(err) {
		return true, withPanic(err, tx.panicked)
	}
	return false, nil
}

// Context returns that of the run's caller.
func (tx *Tx) Context() context.Context { return tx.ctx }

// IsLimited reports whether the run fails for good once it has asked for too much. A snapshot goes
// on, and the caller of Try reads in another way.
func (tx *Tx) IsLimited() bool { return !tx.isSnapshot() && !tx.query.isTry }

// SnapshotForQuery is Snapshot for a caller that can begin again. A primary that lacks memory ends
// such snapshots before all others.
//
// If home has a {tag}, f probably reads only that partition, and gets a snapshot of its group
// alone. If it then reads another shard, that read fails, and f is called again with all groups.
// It goes by the shard so that a loop over many partitions finds out at its first records.
func (svc *Service) SnapshotForQuery(
	ctx context.Context, prefix, home []byte, f func(*Tx) error,
) error {
	if len(svc.ownedParts(cluster.AllSlots())) == 1 {
		_, err := svc.readQueryCut(ctx, prefix, cluster.AllSlots(), f)
		return err
	}
	if slot, tagged := cluster.PrefixSlot(home); tagged {
		hasLeft, err := svc.readQueryCut(ctx, prefix, slot.Shard().Slots(), f)
		if !hasLeft {
			return err
		}
	}
	return svc.readSharedCut(ctx, prefix, f)
}

// LogEnds yields the slots that the snapshot of a query has pinned so far, by their groups, each
// with where that group's log ended then. The snapshot shows no later write. The record at the end
// need not be committed. A primary of v0.9 does not tell it, and its slots are left out.
func (tx *Tx) LogEnds(yield func(cluster.SlotSet, cluster.Version) bool) {
	for _, t := range tx.known() {
		if !t.logEnd.IsZero() && !yield(t.slots, t.logEnd) {
			return
		}
	}
}

// logEnd returns the version of the last record in this primary's log.
func (svc *Service) logEnd(s *state.Ownership) cluster.Version {
	return insync.VersionAt(svc.Config.Engine, s.Term, svc.Log.Last())
}
