package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
)

// This file counts and lists entries straight from the cache, without an allocation for each.

var (
	_ storage.Cache = (*Engine)(nil)
	_ storage.Cache = (*Reopener)(nil)
)

// AppendKeys implements storage.Cache.
func (e *Engine) AppendKeys(to *storage.List, q storage.Query, cut int, now int64) (ended bool) {
	c, err := e.use()
	if err != nil {
		return false // Select reports it
	}
	defer c.release()
	if q.IsEmpty() {
		return true
	}
	v := e.view(c)
	defer v.Close()
	return v.AppendKeys(to, &q, cut, now)
}

// AppendValues implements storage.Cache.
func (e *Engine) AppendValues(
	to *storage.List, keys []storage.Key, now int64,
) (last cluster.LSN, lacking int) {
	c, err := e.use()
	if err != nil {
		return 0, len(keys) // GetMany reports it
	}
	defer c.release()
	v := e.view(c)
	defer v.Close()
	return v.AppendValues(to, keys, now)
}

// tallyCached counts a range as far as the cache has it. Commits go on between its steps. For rest
// and ended, see cache.View.Walk.
func (e *Engine) tallyCached(
	c *content, slot cluster.Slot, q storage.TallyQuery,
) (t storage.Tally, rest storage.Range, ended bool, stamp cache.Stamp) {
	for !q.IsEmpty() {
		v := e.view(c)
		rest, ended = v.Tally(&t, &q, slot)
		v.Close()
		if ended || string(rest.From) == string(q.From) {
			return t, rest, ended, v.Stamp
		}
		q.Range = rest
	}
	return t, q.Range, true, stamp
}

// tallyTagged is Tally for a range within a {tag}, which the cache can know.
func (e *Engine) tallyTagged(slot cluster.Slot, q storage.TallyQuery) (storage.Tally, error) {
	c, err := e.use()
	if err != nil {
		return storage.Tally{}, err
	}
	defer c.release()
	t, rest, ended, stamp := e.tallyCached(c, slot, q)
	if ended {
		return t, nil
	}
	// The database counts the whole range, because it may know the number without a pass.
	known := t.Count
	t, passed, err := e.tallyStored(q)
	if err == nil && passed > known && stamp.AdmitsCount(passed, q.From) {
		e.keep(c, slot, rest, passed-known)
	}
	return t, err
}

// keep brings about the first n entries of a range into the cache, without their values.
func (e *Engine) keep(c *content, slot cluster.Slot, keys storage.Range, n int) {
	for filled := false; ; filled = true {
		passed, rest, ended, stamp := e.tallyCached(c, slot, storage.TallyQuery{Range: keys, Limit: n})
		n -= passed.Count
		if ended || filled && passed.Count == 0 { // the cache has not taken the last page
			return
		}
		keys = rest
		q := storage.Query{Range: keys, KeysOnly: true, Limit: min(n+1, cache.MaxRead),
			Bytes: 1 << 20}
		if _, _, err := e.selectStored(c, slot, q, stamp.FillAdmitted(keys)); err != nil {
			return // the count is right all the same
		}
	}
}
