package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// Adopted reports which earlier data a node kept when it was assigned slots.
type Adopted struct {
	Slots cluster.SlotSet
	Group cluster.GroupID
	Epoch cluster.Epoch
	LSN   cluster.LSN
}

// AssignSlots gives unowned slots to this node: to its group if it is primary, or to a new group if
// it is Unassigned. It returns when the node serves them. Earlier data is kept only if it is all
// that the slots' last owner acknowledged, or if adopt is set.
func (op *operator) AssignSlots(
	ctx context.Context, slots cluster.SlotSet, label string, adopt bool,
) (Adopted, error) {
	done, err := op.operation("assign slots")
	if err != nil {
		return Adopted{}, err
	}
	defer done()
	isOpen := func(s *state.Snapshot) bool { return s.Machine.State != replica.Opening }
	if err := op.state.Wait(ctx, isOpen); err != nil {
		return Adopted{}, err
	}
	switch s := op.state.Load(); s.Machine.State {
	case replica.Primary:
		return op.addSlots(ctx, s, slots, adopt)
	case replica.Unassigned:
		return op.openGroup(ctx, slots, label, adopt)
	case replica.Failed:
		return Adopted{}, &kverr.OpError{Op: "assign slots",
			Err:  kverr.Both(kverr.ErrStorage, s.Cause),
			Hint: "Reset the node"}
	case replica.Fenced, replica.Draining:
		return Adopted{}, &kverr.OpError{Op: "assign slots",
			Err: kverr.ErrFenced, Hint: "wait for the lease", Heals: true}
	default:
		return Adopted{}, &kverr.OpError{Op: "assign slots",
			Err: fmt.Errorf("%w: this node follows a primary (it is %v)",
				kverr.ErrInvalid, s.Machine.State),
			Hint: "Detach it first, or let it take over by Failover"}
	}
}

// addSlots gives further slots to the group of this primary. If the node still holds data in them
// that it is not to keep, it deletes that data first. The deletions go through the log, and
// addSlots waits for them: a member that is promoted after the group has the slots must not find
// that data either.
func (op *operator) addSlots(
	ctx context.Context, s *state.Snapshot, slots cluster.SlotSet, adopt bool,
) (Adopted, error) {
	if err := op.waitReleased(ctx, s.Term, slots); err != nil {
		return Adopted{}, err
	}
	base := op.engine.Base()
	defer op.endClaim(s.Machine.Group)
	var emptied cluster.SlotSet
	for {
		v := op.coord.View()
		g := v.Groups[s.Machine.Group]
		if _, err := v.Apply(cluster.AddSlots{On: g.On(), Slots: slots}); err != nil {
			return Adopted{}, kverr.InOp("assign slots", "", err)
		}
		fresh := slots.Minus(g.Slots)
		op.claimSlots(fresh)
		marked, err := op.clearMarked(ctx, s.Term, g, fresh)
		if err != nil {
			return Adopted{}, kverr.InOp("assign slots", "", err)
		}
		emptied = emptied.Union(marked)
		kept := fresh.Minus(emptied).Minus(leftOver(v, g))
		// keep names the last owners. If the command is lost, and decided long after yet another
		// group has owned the slots, the coordinator refuses it.
		keep := formerly(v, kept)
		if !adopt {
			if keep, err = op.adoptable(v, kept); err != nil {
				return Adopted{}, err
			}
			kept = slotsOf(keep)
		}
		if err := op.clearSlots(ctx, s.Term, fresh.Minus(kept)); errors.Is(err, errOwned) {
			continue // the group owns some of the slots by now: fewer are left
		} else if err != nil {
			return Adopted{}, kverr.InOp("assign slots", "", err)
		}
		s.Term.Gained.Store(uint64(op.ring.Last()))
		v, err = op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
			g, ok := v.Groups[s.Machine.Group]
			if !ok || g.Epoch != s.Machine.Epoch {
				return nil, kverr.ErrFenced
			}
			add := cluster.AddSlots{On: g.On(), Slots: slots, Kept: keep}
			if _, err := v.Apply(add); errors.Is(err, cluster.ErrStaleCommand) {
				return nil, errKeptNoMore
			}
			return add, nil
		})
		if errors.Is(err, errKeptNoMore) {
			// Other groups have owned some of the slots meanwhile. What this node holds in those
			// has to be cleared too.
			continue
		}
		if err != nil {
			return Adopted{}, kverr.InOp("assign slots", "", err)
		}
		return op.adopted(kept, base), op.waitAssigned(ctx, v.Version)
	}
}

// waitReleased waits until the outcome of earlier releases of the slots is known. Until then, the
// view may still give slots to this group that it is about to lose.
func (op *operator) waitReleased(ctx context.Context, r *insync.Term, slots cluster.SlotSet) error {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	defer cancel()
	decided := func(*state.Snapshot) bool { return !op.state.Held.Of(r).Overlaps(slots) }
	if err := op.state.Wait(ctx, decided); err != nil {
		return &kverr.OpError{Op: "assign slots",
			Err: fmt.Errorf("%w: it is not decided yet whether these slots are released: %w",
				kverr.ErrBusy, err),
			Hint: "wait until the coordinator has a quorum", Heals: true}
	}
	return nil
}

var errKeptNoMore = errors.New("others have owned the slots since")

// waitAssigned waits until this node has heard of the view that was decided.
func (op *operator) waitAssigned(ctx context.Context, version uint64) error {
	if err := op.state.WaitRoutes(ctx, version); err != nil {
		return kverr.InOp("assign slots", "", kverr.Both(kverr.ErrUnconfirmed, err))
	}
	return nil
}

// errOwned is the error for slots that were to be emptied and belong to this group by now: an
// earlier request for them, which was taken for lost, was decided after all.
var errOwned = errors.New("the slots are assigned already")

// clearSlots deletes every entry of slots that are not served. The deletions go through the log,
// and clearSlots waits until the in-sync set has them, also those of an earlier call that has not
// waited to the end.
func (op *operator) clearSlots(ctx context.Context, r *insync.Term, slots cluster.SlotSet) error {
	if slots.IsEmpty() {
		return nil
	}
	defer op.state.ClearFor(r, slots)()
	last, txnKeys := cluster.LSN(0), txnKeysOf(op.engine, slots)
	for slot := range slots.All() {
		for {
			if err := ctx.Err(); err != nil {
				return err
			}
			recs, err := op.someDeletions(slot, txnKeys)
			if err != nil {
				return request.ReadFault(err)
			}
			if len(recs) == 0 {
				break
			}
			if err := op.engine.Reserve(0); err != nil { // a commit on a full disk fails the node
				return kverr.Both(kverr.ErrFull, err)
			}
			op.engine.Lock(slot.Shard())
			// If somebody has written to the slot since the scan, that writer knew that the slot
			// was assigned. Then the view shows it here too.
			err = errOwned
			if !op.coord.View().Groups[r.Group].Slots.Has(slot) {
				last, err = op.Writes.CommitLocked(r, recs)
			}
			op.engine.Unlock(slot.Shard())
			op.Writes.FaultOfStore(err)
			if err == nil {
				err = r.WaitHere(ctx, last)
			}
			if err != nil {
				return err
			}
		}
	}
	return r.Wait(ctx, max(last, op.ring.Last()))
}

// mostDeletions is how many tombstones someDeletions returns at most.
const mostDeletions = 1024

// someDeletions returns tombstones for some entries, intents, decisions or receipts of a slot, and
// none if it is empty. It takes the keys of intents and decisions out of txnKeys.
//
// Receipts go last. The clearing may be interrupted and the rest adopted, and a write could then
// happen again on an entry that has lost its receipt. The slot's cutoff stays: it only rises.
func (op *operator) someDeletions(
	slot cluster.Slot, txnKeys map[cluster.Slot][][]byte,
) (recs []record.Record, err error) {
	var keys [][]byte
	if op.engine.Count(slot) > 0 {
		entries, _, err := op.engine.Scan(slot, nil, nil, mostDeletions, read.PageBytes)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			keys = append(keys, e.Key)
		}
	}
	if left := txnKeys[slot]; len(keys) == 0 && len(left) > 0 {
		n := min(len(left), mostDeletions)
		keys, txnKeys[slot] = left[:n], left[n:]
	}
	if len(keys) == 0 {
		keys, err = op.engine.ReceiptKeys(slot, mostDeletions)
	}
	for _, key := range keys {
		recs = append(recs, record.Record{Slot: slot, Key: key, Tombstone: true})
	}
	return recs, err
}

// txnKeysOf returns the keys of the intents and decisions in slots that are not served, each once.
// Nobody adds any there, so one list is enough for all of the slots.
func txnKeysOf(e storage.Engine, slots cluster.SlotSet) map[cluster.Slot][][]byte {
	bySlot := map[cluster.Slot][][]byte{}
	for _, k := range e.TxnKeys() {
		if slots.Has(k.Slot) {
			bySlot[k.Slot] = append(bySlot[k.Slot], k.Key)
		}
	}
	for slot, keys := range bySlot {
		slices.SortFunc(keys, bytes.Compare)
		bySlot[slot] = slices.CompactFunc(keys, bytes.Equal)
	}
	return bySlot
}
