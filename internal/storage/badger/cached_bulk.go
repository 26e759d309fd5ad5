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

func hasExpired(en *storage.Entry, now int64) bool {
	return en.ExpiresAt != 0 && en.ExpiresAt <= now
}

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
	left, stopped := q.Limit, false
	_, ended = v.Walk(q.Range, q.Reverse, cache.Header, func(en storage.Entry) bool {
		if stopped = hasExpired(&en, now); !stopped {
			to.Add(en.Key[cut:], en.ExpiresAt)
			left--
			stopped = left == 0
		}
		return !stopped
	})
	return ended && !stopped
}

// AppendValues implements storage.Cache.
func (e *Engine) AppendValues(
	to *storage.List, keys []storage.Key, now int64,
) (last cluster.LSN, lacking int) {
	if len(keys) > cache.MaxRead { // commits wait meanwhile
		return 0, len(keys)
	}
	c, err := e.use()
	if err != nil {
		return 0, len(keys) // GetMany reports it
	}
	defer c.release()
	v := e.view(c)
	defer v.Close()
	for _, k := range keys {
		en, known := v.Get(k.Slot, k.Key, cache.Value)
		if known != cache.Value || hasExpired(&en, now) {
			lacking++
		} else if lacking == 0 {
			to.Add(en.Value, en.ExpiresAt)
			last = max(last, en.LSN)
		}
	}
	return last, lacking
}

// walkCached calls f with the entries of a range, without their values, as far as the cache has
// them. Commits go on after every thousand. For the results, see cache.View.Walk.
func (e *Engine) walkCached(
	c *content, keys storage.Range, f func(storage.Entry) bool,
) (rest storage.Range, ended bool, stamp cache.Stamp) {
	for !keys.IsEmpty() {
		v := e.view(c)
		rest, ended = v.Walk(keys, false, cache.Header, f)
		v.Close()
		if ended || string(rest.From) == string(keys.From) {
			return rest, ended, v.Stamp
		}
		keys = rest
	}
	return keys, true, stamp
}

// tallyTagged is Tally for a range within a {tag}, which the cache can know.
func (e *Engine) tallyTagged(slot cluster.Slot, q storage.TallyQuery) (storage.Tally, error) {
	c, err := e.use()
	if err != nil {
		return storage.Tally{}, err
	}
	defer c.release()
	var t storage.Tally
	rest, ended, stamp := e.walkCached(c, q.Range, func(en storage.Entry) bool {
		return t.Add(&q, slot, en.Key, en.ExpiresAt)
	})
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
		before := n
		rest, ended, stamp := e.walkCached(c, keys, func(storage.Entry) bool {
			n--
			return n > 0
		})
		if ended || filled && n == before { // the cache has not taken the last page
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
