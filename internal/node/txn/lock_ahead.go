package txn

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/local"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// A run that locks each key as it reads it holds a busy key for all its round trips. So a local run
// locks what the earlier runs of its call have read, with one request, and then reads its copy.
// These locks only make the run likely to win. It is adopted as any other local run is.
//
// But a function that works for long may need its busy key only at its end, and would then hold it
// during all that work. So its run finds out which keys others have changed, and locks these when
// it reads them.

// earlierReads is what the lost runs of a call have read.
type earlierReads struct {
	keys  map[string]cluster.Version // zero if the run has not kept the item
	spans []request.Span
}

// add adds the reads of a lost run. Those of a function that has got to its end replace the others.
func (e *earlierReads) add(tx *Tx) {
	if tx.finished || len(e.keys) == 0 || len(e.keys)+tx.keys.asked > MaxKeys {
		e.keys = make(map[string]cluster.Version, tx.keys.asked)
	}
	for key, k := range tx.keys.byKey {
		if k.asked {
			e.keys[key] = k.item.Version
		}
	}
	if tx.finished || len(tx.spans) >= len(e.spans) {
		e.spans = tx.spans
	}
}

func (e *earlierReads) hasKey(key []byte) bool {
	_, ok := e.keys[string(key)]
	return ok
}

func (e *earlierReads) hasSpan(s request.Span) bool {
	return slices.ContainsFunc(e.spans, func(o request.Span) bool {
		return o.Slots.Equal(s.Slots) && bytes.Compare(o.From, s.From) <= 0 &&
			(o.To == nil || s.To != nil && bytes.Compare(s.To, o.To) <= 0)
	})
}

// noteSpan notes what a page has passed. It joins the pages of one scan.
func (tx *Tx) noteSpan(s request.Span) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if n := len(tx.spans); n > 0 && tx.spans[n-1].Slots.Equal(s.Slots) {
		switch last := &tx.spans[n-1]; {
		case !bytes.Equal(last.Prefix, s.Prefix):
		case last.To != nil && bytes.Equal(last.To, s.From):
			last.To = s.To
			return
		case s.To != nil && bytes.Equal(s.To, last.From):
			last.From = s.From
			return
		}
	}
	if len(tx.spans) < request.MaxSpans {
		tx.spans = append(tx.spans, s)
	}
}

// lockAhead takes the locks with which a run begins. Unless one copy has all their keys, the run
// reads at the primaries, and locks as it goes.
func (tx *Tx) lockAhead() error {
	e := tx.local.ahead
	if e == nil {
		return nil
	}
	keys := make([]storage.Key, 0, len(e.keys))
	for key := range e.keys {
		keys = append(keys, storage.Key{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key)})
	}
	var r *local.Reader
	if len(keys) > 0 {
		r = tx.readerFor(keys[0].Slot)
	} else if len(e.spans) > 0 {
		r = tx.readerFor(firstOf(e.spans[0].Slots))
	}
	if r == nil || slices.ContainsFunc(keys, func(k storage.Key) bool { return !r.Has(k.Slot) }) ||
		slices.ContainsFunc(e.spans, func(s request.Span) bool { return !r.HasAll(s.Slots) }) {
		return tx.leaveCopy()
	}
	if tx.local.contested != nil {
		return tx.findContested(keys)
	}
	for ; len(keys) > request.MaxManyKeys; keys = keys[request.MaxManyKeys:] {
		if err := tx.lockAtOnce(keys[:request.MaxManyKeys], nil); err != nil || !tx.local.on {
			return err
		}
	}
	return tx.lockAtOnce(keys, e.spans)
}

// findContested notes which of the keys are no longer as the earlier runs have read them. If it
// knows of none, a lock may have been in their way, so it takes those that they have written.
// Without any, the run reads at the primaries, and locks as it goes.
func (tx *Tx) findContested(keys []storage.Key) error {
	l := &tx.local
	versions := make([]cluster.Version, len(keys))
	for i, k := range keys {
		versions[i] = l.ahead.keys[string(k.Key)]
	}
	if l.contested.keys == nil {
		l.contested.keys = map[string]cluster.Version{}
	}
	for _, k := range l.reader.Changed(tx.ctx, keys, versions) {
		l.contested.keys[string(k.Key)] = cluster.Version{}
	}
	if len(l.contested.keys) == 0 {
		for key := range tx.wrote {
			if l.ahead.hasKey([]byte(key)) {
				l.contested.keys[key] = cluster.Version{}
			}
		}
	}
	if len(l.contested.keys) == 0 {
		return tx.leaveCopy()
	}
	l.ahead = l.contested
	return nil
}

// lockAtOnce locks keys and ranges, and waits until the copy has all writes to them. If that takes
// too long, the run leaves the copy, and keeps the locks.
func (tx *Tx) lockAtOnce(keys []storage.Key, spans []request.Span) error {
	l := &tx.local
	ownKeys, sharedKeys := divide(keys, func(k storage.Key) bool { return tx.wrote[string(k.Key)] })
	ownSpans, sharedSpans := divide(spans, func(s request.Span) bool { return tx.wroteIn(&s) })
	m := &message{kind: msgLockAhead, run: request.Run{ID: tx.id}, mode: tx.mode, yes: tx.isQuick(),
		locks: &read.Locks{Keys: slices.Concat(ownKeys, sharedKeys), SharedKeys: len(sharedKeys),
			Spans: slices.Concat(ownSpans, sharedSpans), SharedSpans: len(sharedSpans)}}
	m.early = tx.early
	if l.token.value != 0 {
		m.run.Tokens = []uint64{l.token.value}
	}
	a, err := tx.send(l.token.slot, m)
	if err != nil {
		return err
	}
	tx.noteLocalToken(a.token)
	if err = l.reader.Await(tx.ctx, a.version); errors.Is(err, local.ErrElsewhere) {
		return tx.leaveCopy()
	}
	return err
}

// wroteIn reports whether an earlier run of the call has written into a span.
func (tx *Tx) wroteIn(s *request.Span) bool {
	for key := range tx.wrote {
		if s.Has([]byte(key)) && s.Slots.Has(cluster.KeySlot([]byte(key))) {
			return true
		}
	}
	return false
}

// answerLockAhead is the primary's side of lockAtOnce.
func (svc *Service) answerLockAhead(
	ctx context.Context, s *state.Ownership, m *message,
) (a answer, err error) {
	if m.mode != conflict.Shared && m.mode != conflict.Exclusive {
		return a, codec.ErrMalformed
	}
	run := svc.Table.Begin(m.run.ID, m.mode, 0, s)
	a.token = run.Token
	if m.yes {
		svc.Table.KeepLocks(run)
	}
	if a.version, err = svc.Reads.Lock(ctx, s, run, m.locks, m.early); err == nil {
		_, err = svc.Table.Check(m.run.ID, append(slices.Clip(m.run.Tokens), a.token), s)
	}
	if err != nil {
		svc.Table.End(m.run.ID) // the caller may have no token that would lead it here
	}
	return a, err
}

func putLocks(e *codec.Encoder, l *read.Locks) {
	request.PutAnyKeys(e, l.Keys)
	e.Uvarint(uint64(l.SharedKeys))
	e.Uvarint(uint64(len(l.Spans)))
	for i := range l.Spans {
		request.PutSpan(e, &l.Spans[i])
	}
	e.Uvarint(uint64(l.SharedSpans))
}

func readLocks(d *codec.Decoder) *read.Locks {
	l := &read.Locks{Keys: request.ReadAnyKeys(d)}
	l.SharedKeys = request.ReadCount(d, len(l.Keys))
	for n := request.ReadCount(d, request.MaxSpans); n > 0 && d.Err == nil; n-- {
		l.Spans = append(l.Spans, request.ReadSpan(d))
	}
	l.SharedSpans = request.ReadCount(d, len(l.Spans))
	return l
}
