package conflict

import (
	"math/rand/v2"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Writer is a write on its way through the table. The zero value is a plain write.
type Writer struct {
	Run *request.Run // the run that it commits or prepares; nil for a plain write
	// Uses has the use of each operation's key, or is nil if the write owns them all. Admit changes
	// Adds to Owns for the keys that the run has read: its intents have to protect these reads.
	Uses []request.Use
	asker
}

// Admit decides whether a write may be carried out now. It looks at each operation, because a
// condition must wait too. The caller holds the locks of their shards. If it gets a Wait, it
// releases them, calls Await and asks again. In the end it calls Leave.
func (t *Table) Admit(w *Writer, ops []request.Op, owner any) (*Wait, error) {
	if w.Run == nil && !slices.ContainsFunc(ops,
		func(op request.Op) bool { return !t.Idle(op.Slot.Shard()) }) {
		return nil, nil
	}
	keys := make([]storage.Key, len(ops))
	for i := range ops {
		keys[i] = storage.Key{Slot: ops[i].Slot, Key: ops[i].Key}
	}
	w.introduce()
	t.mu.Lock()
	defer t.mu.Unlock()
	var run *Run
	if w.Run != nil {
		var err error
		if run, err = t.check(w.id, w.Run.Tokens, owner); err != nil {
			return nil, err
		}
	}
	for i, use := range w.Uses {
		if use == request.Adds && run != nil && t.hasRead(run, keys[i].Key) {
			w.Uses[i] = request.Owns
		}
	}
	wait := t.admit(&w.asker, scope{keys: keys, uses: w.Uses}, run)
	run.noteWait(wait)
	return wait, nil
}

func (t *Table) hasRead(r *Run, key []byte) bool {
	e, _ := t.entryOf(&r.holder, key)
	return e != nil
}

func (w *Writer) introduce() {
	switch {
	case w.mode != Optimistic:
	case w.Run == nil:
		w.mode = write
		w.plain = true
		w.id.Age.Random = rand.Uint64()
	case w.Run.Stager != nil:
		w.mode, w.id = prepare, w.Run.ID
	default:
		w.mode, w.id = write, w.Run.ID
	}
}

// Allows is Admit for a plain write that cannot wait. In doubt it says no.
func (t *Table) Allows(slot cluster.Slot, key []byte) bool {
	return t.Idle(slot.Shard()) || t.allows(key)
}

func (t *Table) allows(key []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.at(key, func(e *entry) bool { return e.of.mode == Optimistic })
}

// Leave gives up the write's place in the queues.
func (t *Table) Leave(w *Writer) {
	if w.place != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.leave(&w.asker)
	}
}

// Held tells what keeps a key from being deleted without a wait.
type Held uint8

// What may hold a key, in the order of their strength.
const (
	Free Held = iota
	Locked
	Prepared
)

// Holds tells expiry and eviction, which never wait, what holds a key. The caller holds the lock of
// its shard.
func (t *Table) Holds(slot cluster.Slot, key []byte) (held Held) {
	if t.Idle(slot.Shard()) {
		return Free
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at(key, func(e *entry) bool {
		switch h := e.of; {
		case h.mode == intent:
			held = Prepared
		case h.mode == Cut, (h.mode == Shared || h.mode == Exclusive) && !h.waits && e.read == nil:
			held = Locked
		}
		return held != Prepared
	})
	return held
}

// Break breaks the runs that have read the keys of records. The caller holds the locks of their
// shards, and appends the records before it releases them.
func (t *Table) Break(recs []record.Record) {
	for i := range recs {
		if !t.Idle(recs[i].Slot.Shard()) {
			t.mu.Lock()
			t.breakReaders(recs[i:], nil)
			t.mu.Unlock()
			return
		}
	}
}

func (t *Table) breakReaders(recs []record.Record, but *Run) {
	var losers []*holder
	for i := range recs {
		r := &recs[i]
		if record.Hidden(r.Slot, r.Key) {
			continue
		}
		t.at(r.Key, func(e *entry) bool {
			switch h := e.of; {
			case h.waits || h.mode > Cut || but != nil && h == &but.holder:
			case e.read != nil:
				e.read.note(r.Key)
			default:
				if len(losers) == 0 && e.span == nil {
					t.o.Busy.noteLoss(e.key)
				}
				losers = append(losers, h)
			}
			return true
		})
		t.breakAll(losers)
		losers = losers[:0]
	}
}

// BeginCommit checks the run of a write, and breaks the other readers of its records. If it
// succeeds, the table stays locked until EndCommit, and the caller appends the records in between.
// Otherwise two runs that have read each other's keys could both pass their checks.
func (t *Table) BeginCommit(w *Writer, recs []record.Record, owner any) error {
	t.mu.Lock()
	run, err := t.check(w.id, w.Run.Tokens, owner)
	if err != nil {
		t.mu.Unlock()
		return err
	}
	t.breakReaders(recs, run)
	return nil
}

// EndCommit unlocks the table. A commit ends its run. A prepare does not: its other reads have yet
// to be checked.
func (t *Table) EndCommit(w *Writer) {
	if w.mode != prepare {
		t.end(t.runs[w.id])
	}
	t.mu.Unlock()
}
