package txn

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// ledger knows the intents and decisions that the log has for the slots that this node serves. What
// it knows of a slot changes only under the lock of the slot's shard.
//
// Lock order: the locks of shards, then mu, then the conflict table's.
type ledger struct {
	table *conflict.Table

	mu        sync.Mutex
	taken     map[place]bool
	prepared  map[record.ReceiptID]*prepared
	decisions map[record.ReceiptID]*decision
	ending    []ending
}

// prepared is a transaction with intents here.
type prepared struct {
	intentHead
	chore
	intents []*intent
	wounded bool
}

// intent is what a transaction has prepared in one slot.
type intent struct {
	place
	txn   record.ReceiptID
	guard bool // it writes nothing, and ends only after all other intents of its transaction
	hold  *conflict.Intent
	value []byte // as it is stored; nil if it is longer than keptIntent
}

// keptIntent is the size up to which the ledger keeps a copy of an intent, to save its lookup.
const keptIntent = 1 << 10

// decision says that a transaction has committed.
type decision struct {
	place
	intentHead
	chore
	slots []cluster.Slot
}

// ending is an intent that the log has resolved. It holds its keys until the commit point has
// passed that entry: before that, a read on disk would find the old values.
type ending struct {
	term *insync.Term
	lsn  cluster.LSN
	hold *conflict.Intent
}

func (l *ledger) init(t *conflict.Table) {
	l.table, l.taken = t, map[place]bool{}
	l.prepared, l.decisions = map[record.ReceiptID]*prepared{}, map[record.ReceiptID]*decision{}
}

// free returns the first place in a slot that has no record of that kind.
func (l *ledger) free(slot cluster.Slot, kind record.TxnKind) (place, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := place{slot: slot, kind: kind}
	for ; l.taken[p]; p.n++ {
		if p.n == math.MaxUint16 {
			return p, fmt.Errorf("%w: too many open transactions in slot %d", kverr.ErrFull, slot)
		}
	}
	return p, nil
}

// addIntent enters an intent with its records. value is what the store has for it.
func (l *ledger) addIntent(p place, head intentHead, recs []held, value []byte) {
	keys, uses := make([]storage.Key, len(recs)), make([]request.Use, len(recs))
	for i := range recs {
		keys[i], uses[i] = storage.Key{Slot: p.slot, Key: recs[i].Key}, recs[i].use
	}
	in := &intent{place: p, txn: head.txn, guard: slices.Contains(uses, request.Guards)}
	if len(value) <= keptIntent {
		in.value = bytes.Clone(value)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.taken[p] {
		return
	}
	t := l.prepared[head.txn]
	if t == nil {
		t = &prepared{intentHead: head, chore: newChore()}
		l.prepared[head.txn] = t
	}
	l.taken[p], in.hold = true, l.table.AddIntent(head.run, keys, uses)
	t.intents = append(t.intents, in)
}

// intentsIn returns the intents of a transaction in some slots, which are in ascending order.
func (l *ledger) intentsIn(txn record.ReceiptID, slots []cluster.Slot) (list []*intent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.prepared[txn]; t != nil {
		for _, in := range t.intents {
			if _, ok := slices.BinarySearch(slots, in.slot); ok {
				list = append(list, in)
			}
		}
	}
	return list
}

func (l *ledger) newDecision(m *message) (*decision, error) {
	p, err := l.free(m.home, record.Decision)
	return &decision{place: p, intentHead: intentHead{m.txn, m.run.ID, m.home}, slots: m.slots}, err
}

func (l *ledger) decisionOf(txn record.ReceiptID) *decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.decisions[txn]
}

// note takes over a change that the log has at lsn.
func (l *ledger) note(c *change, term *insync.Term, lsn cluster.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := c.decided; d != nil {
		d.chore = newChore()
		l.decisions[d.txn] = d
		l.taken[d.place] = true
		l.table.Wake()
	}
	for _, d := range c.forgets {
		l.dropDecision(d)
	}
	for _, in := range c.resolved {
		delete(l.taken, in.place)
		l.ending = append(l.ending, ending{term, lsn, in.hold})
	}
	if len(c.resolved) > 0 {
		l.prune(l.prepared[c.resolved[0].txn])
	}
}

func (l *ledger) dropDecision(d *decision) {
	delete(l.decisions, d.txn)
	delete(l.taken, d.place)
}

// prune removes the intents of a transaction whose places have just been freed. t may be nil.
func (l *ledger) prune(t *prepared) {
	if t == nil {
		return
	}
	t.intents = slices.DeleteFunc(t.intents, func(in *intent) bool { return !l.taken[in.place] })
	if len(t.intents) == 0 {
		delete(l.prepared, t.txn)
	}
}

// release lets go of the keys whose resolves are committed, or whose term is over.
func (l *ledger) release(sh *state.Shared) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ending) == 0 {
		return
	}
	current := sh.Load().Term
	if s := sh.Serving.Load(); s != nil { // it is published first
		current = s.Term
	}
	l.ending = slices.DeleteFunc(l.ending, func(e ending) bool {
		over := e.term != current || e.term.Committed() >= e.lsn
		if over {
			l.table.EndIntent(e.hold)
		}
		return over
	})
}

// drop forgets what is stored in the slots for which gone is true.
func (l *ledger) drop(gone func(cluster.Slot) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.prepared {
		for _, in := range t.intents {
			if gone(in.slot) {
				delete(l.taken, in.place)
				l.table.EndIntent(in.hold)
			}
		}
		l.prune(t)
	}
	for _, d := range l.decisions {
		if gone(d.slot) {
			l.dropDecision(d)
		}
	}
}

func (l *ledger) count(s *Stats) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Decisions = len(l.decisions)
	for _, t := range l.prepared {
		s.Intents += len(t.intents)
		if time.Since(t.since) >= s.Oldest {
			s.Oldest, s.OldestHome = time.Since(t.since), t.home
		}
	}
}

// Load enters the intents and decisions of the slots that this node is about to serve. The driver
// calls it before it replaces old by next. Both may be nil. The store may also have such records in
// slots that a split has left behind. They do not count.
func (svc *Service) Load(old, next *state.Ownership) error {
	if next == nil {
		return nil
	}
	gained := func(slot cluster.Slot) bool {
		return next.Slots.Has(slot) && (old == nil || old.Term != next.Term || !old.Slots.Has(slot))
	}
	svc.ledger.drop(gained)
	for _, k := range svc.Config.Engine.TxnKeys() {
		if !gained(k.Slot) {
			continue
		}
		if err := svc.load(k); err != nil {
			return fmt.Errorf("%w: a transaction in slot %d: %w", kverr.ErrStorage, k.Slot, err)
		}
	}
	return nil
}

func (svc *Service) load(k storage.Key) error {
	engine := svc.Config.Engine
	engine.Lock(k.Slot.Shard())
	defer engine.Unlock(k.Slot.Shard())
	e, ok := engine.Current(k.Slot, k.Key)
	if !ok || e.Tombstone {
		return nil
	}
	kind, n, _ := record.ParseTxnKey(k.Slot, k.Key)
	p := place{k.Slot, kind, n}
	if kind == record.Decision {
		d, err := decodeDecision(p, e.Value)
		if err == nil {
			svc.ledger.note(&change{decided: d}, nil, 0)
		}
		return err
	}
	head, recs, err := decodeIntent(k.Slot, e.Value)
	if err == nil {
		svc.ledger.addIntent(p, head, recs, e.Value)
	}
	return err
}

// Unload ends all runs, and forgets the slots that this node no longer serves. The driver calls it
// once nothing more is appended to them. now may be nil.
func (svc *Service) Unload(now *state.Ownership) {
	svc.ledger.drop(func(slot cluster.Slot) bool { return now == nil || !now.Slots.Has(slot) })
	svc.Table.Sweep(now)
}
