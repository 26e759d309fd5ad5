package cache

import (
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// This file lists and counts thousands of entries. Making a storage.Entry of each would double the
// cost, and the rest is mostly spent waiting for memory.

func hasExpired(m mark, now int64) bool { return m.expiresAt() != 0 && m.expiresAt() <= now }

// AppendKeys is that of storage.Cache.
func (v *View) AppendKeys(to *storage.List, q *storage.Query, cut int, now int64) (ended bool) {
	left, stopped := q.Limit, false
	w := walk{want: Header, f: func(m mark) bool {
		if stopped = hasExpired(m, now); !stopped {
			to.Add(m.key()[cut:], m.expiresAt())
			left--
			stopped = left == 0
		}
		return !stopped
	}}
	_, ended = w.run(v.tree, q.Range, q.Reverse)
	return ended && !stopped
}

// AppendValues is that of storage.Cache.
func (v *View) AppendValues(
	to *storage.List, keys []storage.Key, now int64,
) (last cluster.LSN, lacking int) {
	if v.tree == nil || len(keys) > MaxRead { // commits wait meanwhile
		return 0, len(keys)
	}
	lacking = len(keys)
	for k, p := range v.tree.findEach(keys) {
		m := p.mark()
		isKnown := m.detail() == Value || m.detail() == Header && to == nil
		if !isKnown || !holds(k.Slot, k.Key) || hasExpired(m, now) {
			continue
		} else if to != nil {
			to.Add(m.value(), m.expiresAt())
		}
		p.touch()
		last = max(last, m.lsn())
		lacking--
	}
	return last, lacking
}

// Tally adds the entries of a query to its count. The results are those of an ascending Walk. It
// counts whole leaves where it can, because a table has values between its keys, so that a look at
// each would miss the processor's cache.
func (v *View) Tally(
	t *storage.Tally, q *storage.TallyQuery, slot cluster.Slot,
) (rest storage.Range, ended bool) {
	w := walk{want: Header}
	w.f = func(m mark) bool { return t.Add(q, slot, m.key(), m.expiresAt()) }
	w.takes = func(l *leaf) bool {
		if t.Count+len(l.ends) >= q.Limit || l.countsUntil() <= q.Now {
			return false
		}
		t.Count += len(l.ends)
		return true
	}
	return w.run(v.tree, q.Range, false)
}

// countsUntil returns the time before which the leaf has a mark for each live entry up to the next
// leaf, and no other mark. That is its first expiry, or a time that has always passed.
func (l *leaf) countsUntil() int64 {
	if known := l.lasts.Load(); known != 0 {
		return known
	}
	until := int64(math.MaxInt64)
	for i := range l.ends {
		m := place{l, i}.mark()
		if d := m.detail(); !d.lives() || d < Header || !m.whole() || record.LooksHidden(m.key()) {
			until = math.MinInt64
		} else if expiresAt := m.expiresAt(); expiresAt != 0 {
			until = min(until, expiresAt)
		}
	}
	l.lasts.Store(until)
	return until
}
