package txn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage/record"
)

// The home slot decides a transaction: the first receipt or decision under its ID counts. Receipts
// are dropped after a minute, and a participant may be away for longer. So a decision stays until
// every intent is resolved. A last agent (last_agent.go) writes only the decision.
//
// These entries ignore MaxMemory, the write limit and locks. Their keys are held already, and other
// writes wait for them.

// receiptOf returns the request under which commit and ask find each other's receipts. Its name and
// its hash are fixed.
func receiptOf(txn record.ReceiptID) *request.Request {
	return &request.Request{Source: request.DrawnID, Name: txn, Sent: true}
}

// change is one entry of the log, while it is put together under the locks of its shards.
type change struct {
	recs     []record.Record
	resolved []*intent
	decided  *decision
	forgets  []*decision
	seen     cluster.LSN // without records: the entry that the answer depends on
}

// write locks the shards of slots, lets build fill a change, and appends it. It returns the LSN
// that the answer depends on.
func (svc *Service) write(
	s *state.Ownership, slots []cluster.Slot, build func(*change) error,
) (lsn cluster.LSN, err error) {
	var shards routing.ShardMask
	for _, slot := range slots {
		shards.Add(slot.Shard())
		if !s.Write || !s.Writable.Has(slot) {
			return 0, write.ErrHeld
		}
	}
	defer func() { svc.Writes.FaultOfStore(err) }()
	shards.Each(svc.Config.Engine.Lock)
	defer shards.Each(svc.Config.Engine.Unlock)
	if svc.State.Serving.Load() != s {
		return 0, kverr.ErrLookAgain
	}
	var c change
	if err := build(&c); err != nil || len(c.recs) == 0 {
		return c.seen, err
	}
	if lsn, err = svc.Writes.ResolveLocked(s.Term, c.recs); lsn == 0 {
		return 0, err
	}
	svc.ledger.note(&c, s.Term, lsn)
	if err != nil { // replicas may have it all the same
		err = unconfirmed(err)
	}
	return lsn, err
}

// confirm waits for the commit point, and lets go of the keys that it has freed.
func (svc *Service) confirm(ctx context.Context, s *state.Ownership, lsn cluster.LSN) error {
	defer svc.ledger.release(svc.State)
	return svc.Writes.Confirm(ctx, s.Term, lsn)
}

// answerCommit decides a transaction, unless it was aborted. The same entry resolves the intents
// that this node can write to.
func (svc *Service) answerCommit(
	ctx context.Context, s *state.Ownership, m *message,
) (a answer, err error) {
	here, away := divide(m.slots, s.Writable.Has)
	lsn, err := svc.write(s, append(slices.Clip(here), m.home), func(c *change) (err error) {
		if a.outcome, c.seen, err = svc.recall(s, m); a.outcome != undecided || err != nil {
			a.left = m.slots // the first commit may have been at another primary
			return err
		}
		a.outcome, a.left = committed, away
		c.recs = append(c.recs, receiptOf(m.txn).Receipt([]request.Op{{Slot: m.home}}, nil))
		if len(away) > 0 {
			if c.decided, err = svc.ledger.newDecision(m); err != nil {
				return err
			}
			c.recs = append(c.recs, c.decided.record())
		}
		return svc.addResolves(c, m.txn, here, committed)
	})
	if err != nil {
		return a, err
	}
	svc.Table.End(m.run.ID)
	if len(a.left) == 0 {
		a.version = s.Term.Version(lsn)
	}
	return a, svc.confirm(ctx, s, lsn)
}

// recall returns what the receipt of a transaction says, and its LSN. Without a receipt, the error
// is request.ErrTooOld if it may have been dropped. The caller holds the home's lock.
func (svc *Service) recall(s *state.Ownership, m *message) (outcome, cluster.LSN, error) {
	lsn, err := svc.Writes.RecallLocked(s.Term, m.home, receiptOf(m.txn))
	switch {
	case errors.Is(err, kverr.ErrConflict):
		return aborted, lsn, nil
	case lsn > 0 && err == nil:
		return committed, lsn, nil
	}
	return undecided, 0, err
}

// addResolves adds the end of a transaction's intents in some slots, which are in ascending order.
// A commit leaves those of guards: see guard.go.
func (svc *Service) addResolves(
	c *change, txn record.ReceiptID, slots []cluster.Slot, o outcome,
) error {
	c.resolved = slices.DeleteFunc(svc.ledger.intentsIn(txn, slots),
		func(in *intent) bool { return in.guard && o == committed })
	for _, in := range c.resolved {
		if o == committed {
			if err := svc.addWrites(c, txn, in); err != nil {
				return err
			}
		}
		c.recs = append(c.recs, in.tombstone())
	}
	return nil
}

// addWrites adds the records of an intent.
func (svc *Service) addWrites(c *change, txn record.ReceiptID, in *intent) error {
	value := in.value
	if value == nil {
		e, _ := svc.Config.Engine.Current(in.slot, in.key())
		value = bytes.Clone(e.Value) // the entry will delete it
	}
	head, recs, err := decodeIntent(in.slot, value)
	if err != nil || head.txn != txn {
		return fmt.Errorf("%w: an intent in slot %d cannot be read", kverr.ErrStorage, in.slot)
	}
	for _, r := range recs {
		if r.use == request.Adds {
			svc.addSum(c, r.Record)
		} else {
			svc.addRecord(c, r.Record)
		}
	}
	return nil
}

// addRecord adds a record, unless it deletes a key that holds nothing.
func (svc *Service) addRecord(c *change, r record.Record) {
	if r.Tombstone {
		if old, ok := svc.Config.Engine.Current(r.Slot, r.Key); !ok || old.Tombstone {
			return
		}
	}
	c.recs = append(c.recs, r)
}

// addSum adds the record that follows from a prepared addition. Since the prepare, only additions
// have changed the key, and its entry has not been deleted, even if its time is over.
func (svc *Service) addSum(c *change, r record.Record) {
	sum, err := request.AddTo(r.Value, 0)
	if cur, ok := svc.Config.Engine.Current(r.Slot, r.Key); ok && !cur.Tombstone && err == nil {
		sum, err = request.AddTo(cur.Value, sum)
		r.ExpiresAt, r.Evictable = cur.ExpiresAt, cur.Evictable
	}
	if err != nil { // only in a damaged store; an error would block the key for good
		svc.Config.Logger.Error("a prepared addition cannot be applied, and is dropped",
			"slot", r.Slot, "error", err)
		return
	}
	r.Value = strconv.AppendInt(nil, sum, 10)
	c.recs = append(c.recs, r)
}

func (svc *Service) answerResolve(
	ctx context.Context, s *state.Ownership, m *message,
) (answer, error) {
	if !serves(s, m.slots) {
		return moved(s), nil
	}
	o := committed
	if !m.yes {
		o = aborted
		svc.Table.Abandon(m.run.ID) // first: a prepare either sees that, or is in the ledger below
	}
	lsn, err := svc.write(s, m.slots, func(c *change) error {
		if err := svc.addResolves(c, m.txn, m.slots, o); err != nil || len(c.recs) > 0 || !m.yes {
			return err
		}
		// A primary that was replaced may never have got the intents. It must not say "done", and it
		// cannot commit an entry. Replicas refuse an empty one.
		p, err := svc.ledger.free(m.slots[0], record.Intent)
		c.recs = append(c.recs, p.tombstone())
		return err
	})
	svc.Table.End(m.run.ID)
	if err != nil || lsn == 0 {
		return answer{}, err
	}
	return answer{}, svc.confirm(ctx, s, lsn)
}

// answerAsk tells a participant or the caller the outcome of a transaction. If there is none yet,
// it aborts the transaction, unless only a timer asks and the caller is alive. The answer to a
// committed one names the slots whose intents may be left.
func (svc *Service) answerAsk(
	ctx context.Context, s *state.Ownership, m *message,
) (a answer, err error) {
	lsn, err := svc.write(s, []cluster.Slot{m.home}, func(c *change) (err error) {
		c.seen = svc.Log.Last()
		if d := svc.ledger.decisionOf(m.txn); d != nil {
			a.outcome, a.left = committed, d.slots
			return nil
		}
		a.outcome, _, err = svc.recall(s, m)
		switch {
		case err != nil && err != request.ErrTooOld, a.outcome != undecided:
			return err
		case !m.yes && svc.Table.HeardWithin(m.run.ID, askAfter):
			return nil
		case m.txn.Time() <= svc.Writes.CutoffLocked(m.home): // a commit is too old now
			a.outcome = forgotten
		default:
			refusal := &kverr.ConflictError{}
			c.recs = append(c.recs, receiptOf(m.txn).Receipt([]request.Op{{Slot: m.home}}, refusal))
			a.outcome = aborted
		}
		return nil
	})
	if err != nil || a.outcome == undecided {
		return a, err
	}
	return a, svc.confirm(ctx, s, lsn)
}
