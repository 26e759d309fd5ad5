package conflict

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// Read is a read of a run on its way through the table. It takes these steps:
//
//  1. Enter.
//  2. Take the lock of each of its shards once.
//  3. AwaitIntents.
//  4. Read the store.
//  5. Close. If a write has come in between, go back to step 2.
//
// After an error the caller calls Fail.
type Read struct {
	asker
	t       *Table
	run     *Run // nil for a read of no transaction
	scope   scope
	reverse bool
	adopts  bool
	ahead   bool
	hit     []byte // the first key in the read's direction that was written since it began
}

// ReadKeys begins a read of keys. Without a run, only AwaitIntents, Steady and Fail may be called.
func (t *Table) ReadKeys(run *Run, keys []storage.Key) *Read {
	return t.newRead(run, scope{keys: keys}, false)
}

// ReadRange is ReadKeys for a page of a scan. The range is all that the scan has left.
func (t *Table) ReadRange(run *Run, r storage.Range, reverse bool) *Read {
	// The table keeps the bounds for longer than the request lives.
	r = storage.Range{From: bytes.Clone(r.From), To: bytes.Clone(r.To)}
	return t.newRead(run, scope{span: &span{Range: r}}, reverse)
}

// In says in which slots the read of a range looks. If that is only one, the read has nothing to do
// with the keys of others. The jobs of a queue share a prefix, for example, and a search for one of
// them must not conflict with all.
func (rd *Read) In(slots cluster.SlotSet) *Read {
	if slots.Len() == 1 {
		for slot := range slots.All() {
			rd.scope.span.inOne, rd.scope.span.slot = true, slot
		}
	}
	return rd
}

func (t *Table) newRead(run *Run, s scope, reverse bool) *Read {
	rd := &Read{t: t, run: run, scope: s, reverse: reverse}
	rd.plain = run == nil
	if run != nil {
		rd.id = run.id
	}
	return rd
}

// Scope returns the keys of the read, or else its range.
func (rd *Read) Scope() ([]storage.Key, storage.Range) {
	if rd.scope.span == nil {
		return rd.scope.keys, storage.Range{}
	}
	return nil, rd.scope.span.Range
}

// Share says that the run is not expected to write the last n keys of the read, or to write into
// its range. Other readers may then lock them too.
func (rd *Read) Share(n int) *Read {
	if s := &rd.scope; n >= len(s.keys) && n > 0 {
		s.use = request.Shares
	} else if n > 0 {
		s.uses = append(make([]request.Use, len(s.keys)-n, len(s.keys)),
			slices.Repeat([]request.Use{request.Shares}, n)...)
	}
	return rd
}

// Adopts says that the run has made the read elsewhere, and that it is only repeated here. Even in a
// run with locks it then waits for none: a commit that has its locks must not queue again.
func (rd *Read) Adopts() *Read {
	rd.adopts, rd.scope.use = true, request.Shares
	return rd
}

// Enter enters the read's keys or range. A run that takes locks waits for them.
func (rd *Read) Enter(ctx context.Context) error {
	for {
		w, err := rd.tryEnter()
		if w == nil {
			return err
		}
		if err := rd.t.Await(ctx, w); err != nil {
			return err
		}
	}
}

func (rd *Read) tryEnter() (*Wait, error) {
	t := rd.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if rd.mode = rd.run.mode; rd.mode == snapshot { // a late copy of its lock
		return nil, ErrBroken
	}
	if rd.isCopy() {
		t.breakAll([]*holder{&rd.run.holder})
	}
	if rd.scope.span != nil && rd.place == nil && !rd.run.broken {
		t.makeRoom(&rd.run.holder, rd.scope.span)
	}
	if rd.run.broken {
		return nil, rd.run.loss()
	}
	var w *Wait
	switch {
	case rd.adopts:
	case rd.mode == Shared:
		rd.scope.use, rd.scope.uses = request.Shares, nil
		fallthrough
	case rd.mode == Exclusive:
		w = t.admitInGrace(rd)
	case rd.mode == Cut:
		w = t.giveWay(&rd.asker, rd.scope, rd.run)
	}
	if w != nil {
		return w, nil
	}
	t.enter(&rd.run.holder, rd.scope, rd)
	t.leave(&rd.asker)
	return nil, nil
}

// isCopy reports whether another read of the run is under way for one of the keys. That is so if a
// request was sent again. A key has one entry, so only that read would hear of a write.
func (rd *Read) isCopy() bool {
	return rd.run.open > 0 && slices.ContainsFunc(rd.scope.keys, func(k storage.Key) bool {
		e, _ := rd.t.entryOf(&rd.run.holder, k.Key)
		return e != nil && e.read != nil
	})
}

// AwaitIntents waits for the intents that there are now. A later one counts as a write.
//
// A read without locks holds up nobody, so it aborts no intent either.
func (rd *Read) AwaitIntents(ctx context.Context) error {
	upTo, some := rd.t.Intents()
	for some {
		w, err := rd.nextIntent(upTo)
		if w == nil {
			return err
		}
		if err := rd.t.Await(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

func (rd *Read) nextIntent(upTo uint64) (w *Wait, err error) {
	t := rd.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if rd.run != nil && rd.run.broken {
		return nil, rd.run.loss()
	}
	for e := range t.overlapping(rd.scope) {
		if e.of.mode != intent || e.of.number > upTo || e.use == request.Guards {
			continue
		}
		if w == nil {
			t.arrive(&rd.asker, time.Now())
			w = rd.waitFor(e, time.Time{}, rd.run)
		}
		if rd.mode == Optimistic {
			break
		}
		t.woundIfOlder(&rd.asker, e.of)
	}
	return w, nil
}

// Steady waits until no addition to the read's keys or range is prepared, and holds off further
// ones until Fail. Additions are resolved in any order, so in between a key may show one without
// another that has come before it. The read queues as a lock does, or additions would starve it.
func (rd *Read) Steady(ctx context.Context) error {
	rd.mode = steady
	rd.scope.use = request.Steadies
	rd.id.Age.Random = rand.Uint64()
	for {
		w := rd.trySteady()
		if w == nil {
			return nil
		}
		if err := rd.t.Await(ctx, w); err != nil {
			return err
		}
	}
}

func (rd *Read) trySteady() *Wait {
	t := rd.t
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.admit(&rd.asker, rd.scope, nil)
	if w == nil {
		t.leave(&rd.asker)
		rd.place = &holder{id: rd.id, mode: steady}
		t.enter(rd.place, rd.scope, nil)
	}
	return w
}

// note records a write to a key of the read.
func (rd *Read) note(key []byte) {
	if rd.hit == nil || bytes.Compare(key, rd.hit) < 0 != rd.reverse {
		rd.hit = append(rd.hit[:0], key...)
	}
}

// Again begins the read anew at step 2.
func (rd *Read) Again() {
	rd.t.mu.Lock()
	defer rd.t.mu.Unlock()
	rd.hit = nil
}

// Close reports whether what was read is still so. From then on, a write to it breaks the run.
// cursor is the last key of a page after which more follow, and otherwise nil. The range is trimmed
// to it, or the head of a busy queue could never be read.
func (rd *Read) Close(cursor []byte) (bool, error) {
	t := rd.t
	t.mu.Lock()
	defer t.mu.Unlock()
	if rd.run.broken {
		return false, rd.run.loss()
	}
	span := rd.scope.span
	if cursor != nil {
		span = new(*span)
		span.Range = span.Through(bytes.Clone(cursor), rd.reverse)
	}
	if rd.hit != nil && (span == nil || span.Has(rd.hit)) {
		return false, nil
	}
	for _, e := range rd.own() {
		e.read = nil
		rd.run.open--
		if span != nil {
			e.span = span
			rd.run.wake()
			t.join(e)
			break
		}
	}
	return true, nil
}

// own returns the entries that the read has made and not closed.
func (rd *Read) own() []*entry {
	list := rd.run.entries
	// They stand together, and mostly at the end.
	end := len(list)
	for end > 0 && list[end-1].read != rd {
		end--
	}
	first := end
	for first > 0 && list[first-1].read == rd {
		first--
	}
	return list[first:end]
}

// join merges a range into another one of its run that it touches, so that a scan has one range.
func (t *Table) join(e *entry) {
	reaches := func(a, b *span) bool {
		return a.To == nil || bytes.Compare(a.To, b.From) >= 0
	}
	for _, o := range t.ranges {
		if o == e || o.of != e.of || o.read != nil || o.use != e.use ||
			o.span.inOne != e.span.inOne || o.span.inOne && o.span.slot != e.span.slot ||
			!reaches(o.span, e.span) || !reaches(e.span, o.span) {
			continue
		}
		if bytes.Compare(e.span.From, o.span.From) < 0 {
			o.span.From = e.span.From
		}
		if o.span.To != nil && (e.span.To == nil || bytes.Compare(e.span.To, o.span.To) > 0) {
			o.span.To = e.span.To
		}
		t.remove(e)
		e.of.entries = slices.DeleteFunc(e.of.entries, func(x *entry) bool { return x == e })
		return
	}
}

// Fail ends a read that was not closed. If it has made entries, the table forgets the run.
func (rd *Read) Fail() {
	t := rd.t
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leave(&rd.asker)
	if rd.run != nil && len(rd.own()) > 0 && t.runs[rd.id] == rd.run {
		t.end(rd.run)
	}
}
