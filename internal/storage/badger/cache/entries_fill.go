package cache

import (
	"bytes"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// Readers fill the cache with what they have found in the database. Runs are committed meanwhile.
// A single key is then simply left out. A range would never be filled if it is busy, so its reader
// gets the changes that it may have missed.

// maxMissed is how many changes a range may have while it is read.
const maxMissed = 1024

// Found is what the database holds for a key.
type Found struct {
	Slot   cluster.Slot
	Entry  storage.Entry // with its key
	Detail Detail
}

// Admits reports whether a reader should add what it has found after this moment.
func (s Stamp) Admits() bool {
	short, _ := s.admits()
	return short
}

func (s Stamp) admits() (short, long bool) {
	if s.cache == nil {
		return false, false
	}
	return s.cache.budget.admits()
}

// Add adds entries that were read after this moment, unless their shards have changed since.
func (s Stamp) Add(found ...Found) {
	if len(found) == 0 {
		return
	}
	c := s.cache
	c.mu.Lock()
	defer c.unlock()
	for i := range found {
		if f := &found[i]; s.Valid() && c.changed[f.Slot.Shard()] <= s.version &&
			holds(f.Slot, f.Entry.Key) {
			c.add(&f.Entry, f.Detail)
		}
	}
}

// add gives a key a mark, unless it has one that tells as much. All ranges stay as whole as they
// are.
func (c *Entries) add(e *storage.Entry, d Detail) {
	if c.tree == nil {
		c.tree = newTree()
	}
	p, found := c.tree.find(e.Key, nil)
	if !found {
		c.put(p, false, e.Key, e, d, p.before().mark().whole())
	} else if m := p.mark(); m.detail() < d {
		c.put(p, true, e.Key, e, d, m.whole())
	}
}

// Fill is a scan of the database whose result goes into the cache. A nil Fill does nothing.
type Fill struct {
	cache   *Entries
	keys    storage.Range
	reverse bool
	detail  Detail
	// repeated says that the scan is known to have come before, so that it may be long.
	repeated bool
	onlyLong bool // a full cache has admitted it only in case it turns out to be long

	marks  []mark           // of the entries that the scan has found
	buf    []byte           // holds the marks
	void   bool             // the scan has found what the cache does not take
	missed []*layout.Change // under the cache's lock
}

// Fill announces a scan that finds entries in the given detail. The scan has to see all that was
// committed before the call. The caller must call End.
func (s Stamp) Fill(keys storage.Range, reverse bool, d Detail) *Fill {
	short, long := s.admits()
	if !long {
		return nil
	}
	return s.begin(&Fill{cache: s.cache, keys: keys, reverse: reverse, detail: d, onlyLong: !short})
}

// FillAdmitted is Fill for one ascending page of a count that AdmitsCount has admitted as a
// whole. The page has no values.
func (s Stamp) FillAdmitted(keys storage.Range) *Fill {
	return s.begin(&Fill{cache: s.cache, keys: keys, detail: Header, repeated: true})
}

func (s Stamp) begin(f *Fill) *Fill {
	c := s.cache
	if c == nil || max(len(f.keys.From), len(f.keys.To)) > maxKey {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.Valid() {
		return nil
	}
	c.fills = append(c.fills, f)
	return f
}

func (f *Fill) note(ch *layout.Change) {
	if len(f.missed) <= maxMissed && f.keys.Has(ch.Key[layout.SlotSize:]) {
		f.missed = append(f.missed, ch)
	}
}

// Add copies the next live entry of the scan.
func (f *Fill) Add(e *storage.Entry) {
	if f == nil || f.void {
		return
	}
	f.void = len(f.marks) == MaxRead || len(e.Key) >= maxKey || record.LooksHidden(e.Key) ||
		len(f.marks) == shortRead && !f.repeated && !f.cache.repeats.seen(f.marks[0].key())
	if !f.void {
		at := len(f.buf)
		f.buf = appendMark(f.buf, e.Key, e, f.detail, true)
		f.marks = append(f.marks, f.buf[at:])
	}
}

// End ends the scan. complete says that it has reached the end of its range, and otherwise it has
// stopped at its last entry. After an error, the cache takes nothing.
func (f *Fill) End(complete bool, err error) {
	if f == nil {
		return
	}
	c := f.cache
	c.mu.Lock()
	defer c.unlock()
	i := slices.Index(c.fills, f)
	if i < 0 { // the cache was cleared
		return
	}
	c.fills = slices.Delete(c.fills, i, i+1)
	f.void = f.void || f.onlyLong && len(f.marks) <= shortRead
	if err != nil || f.void || len(f.missed) > maxMissed || !complete && len(f.marks) == 0 {
		return
	}
	covered := f.keys
	if !complete {
		covered = covered.Through(f.marks[len(f.marks)-1].key(), f.reverse)
	}
	c.add(&storage.Entry{Key: covered.From}, Nothing)
	if covered.To != nil {
		c.add(&storage.Entry{Key: covered.To}, Nothing)
	}
	for _, m := range f.marks {
		e := m.entry(m.detail())
		c.add(&e, m.detail())
	}
	c.makeWhole(covered)
	for _, ch := range f.missed {
		c.apply(ch)
	}
}

// makeWhole notes that all live keys of a range have marks. Both its bounds have one. It removes
// the edges that then lie between two whole ranges. It stops after maxWalk marks: a range with few
// live keys may have any number of absent ones.
func (c *Entries) makeWhole(r storage.Range) {
	var edges [][]byte
	if key, ok := bytes.CutSuffix(r.From, []byte{0}); ok { // no key lies between the two
		if p, found := c.tree.find(key, nil); found && p.mark().detail().lives() &&
			!record.LooksHidden(key) {
			p.setWhole(true)
		}
	}
	left := maxWalk
	for p, more := c.tree.floor(r.From), true; more && left > 0; p, more = p.after() {
		left--
		m := p.mark()
		if more = r.Has(m.key()); more {
			p.setWhole(true)
		}
		if m.detail() == Nothing && m.whole() && len(m.key()) > 0 && p.before().mark().whole() {
			edges = append(edges, bytes.Clone(m.key()))
		}
		if !more {
			break
		}
	}
	for _, key := range edges {
		c.tree.remove(c.tree.floor(key))
	}
}
