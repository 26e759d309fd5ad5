package badger

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// What damage does to an open store depends on whether its data has another copy. If so, the store
// fails at once, and a sound copy takes over. A store that is alone goes on. It refuses to read the
// damaged keys, lets them be replaced or deleted, and lists them in its findings until then.

const (
	maxFindings = 100 // keys that the findings hold
	namedKeys   = 10  // of which an error names so many
)

// findings is the damage that a store has found in itself. Its lock is taken last.
type findings struct {
	look   chan struct{} // asks the scrub to look now
	mended atomic.Bool   // a table was mended, so caches may hold what it showed before
	count  atomic.Int32  // of keys

	mu   sync.Mutex
	keys map[string]bool
	more bool  // there were more than maxFindings
	file error // what is wrong with a file, or was until it was mended
	hint error // what may be wrong with a file; it counts only beside damaged keys
}

func newFindings() *findings {
	return &findings{look: make(chan struct{}, 1), keys: map[string]bool{}}
}

func (f *findings) addKey(key []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.keys[string(key)]:
	case len(f.keys) == maxFindings:
		f.more = true
	default:
		f.keys[string(key)] = true
		f.count.Add(1)
		signal(f.look)
	}
}

// removeKey notes that a key is no longer damaged.
func (f *findings) removeKey(key []byte) {
	if f.count.Load() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.keys[string(key)] {
		return
	}
	delete(f.keys, string(key))
	if f.count.Add(-1) == 0 {
		f.more = false
		signal(f.look)
	}
}

func (f *findings) listKeys() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.keys))
}

func (f *findings) setFile(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.file = err
}

// take adds what Open has found before it had a store.
func (f *findings) take(early *findings) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.file, f.hint = cmp.Or(f.file, early.file), early.hint
}

// err describes the findings, or returns nil if there are none.
func (f *findings) err() error {
	keys := f.listKeys()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(keys) == 0 {
		return f.file
	}
	count := fmt.Sprint(len(keys))
	if f.more {
		count = "more than " + count
	}
	keys = keys[:min(len(keys), namedKeys)]
	for i := range keys {
		keys[i] = userKey(keys[i])
	}
	err := fmt.Errorf("%w: keys that cannot be read: %s, such as %.200q; set or delete them",
		storage.ErrDamaged, count, keys)
	if cause := cmp.Or(f.file, f.hint); cause != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	return err
}

// Damage implements storage.Durable.
func (e *Engine) Damage() error { return errors.Join(e.damage, e.cur.Load().findings.err()) }

// SetAlone implements storage.Durable.
func (e *Engine) SetAlone(alone bool) { e.alone.Store(alone || !e.o.Member) }

// heedCopies tells the next Open whether the store is alone. It also fails a damaged store that no
// longer is. The sweeper calls it.
func (e *Engine) heedCopies(c *content) {
	alone := e.alone.Load()
	if noted := alone && e.o.Member; noted != e.dir.Alone() && e.queue.Err() == nil {
		// If this fails, the next turn tries again.
		_ = e.dir.ChangeMeta(func(m *datadir.Meta) { m.Alone = noted })
	}
	if !alone && c.findings.count.Load() > 0 {
		if err := c.findings.err(); err != nil {
			c.monitor.Fail(err)
		}
	}
}

// damagedKey is the error for an entry that cannot be read.
type damagedKey struct {
	key   string // with the slot
	cause error
}

func (d *damagedKey) Error() string {
	return fmt.Sprintf("%v: key %.200q: %v", storage.ErrDamaged, userKey(d.key), d.cause)
}

func (d *damagedKey) Unwrap() error { return storage.ErrDamaged }

// tolerates reports whether the store goes on despite an error.
func (s *store) tolerates(err error) bool {
	_, ok := errors.AsType[*damagedKey](err)
	return ok && s.alone.Load()
}

// decode verifies the entry that an item holds, and calls f with it and with its stored value. Both
// are valid only during the call. All reads of entries come through here.
func (s *store) decode(it *badger.Item, f func(d layout.Decoded, stored []byte)) error {
	return it.Value(func(stored []byte) error {
		d, err := layout.Decode(it.Key(), it.UserMeta(), stored)
		if err != nil {
			damaged := &damagedKey{string(it.Key()), err}
			if s.alone.Load() {
				s.findings.addKey(it.Key())
			}
			return damaged
		}
		f(d, stored)
		return nil
	})
}

// verify reads an entry only to see whether it is damaged.
func (s *store) verify(it *badger.Item) error {
	return s.decode(it, func(layout.Decoded, []byte) {})
}

// isTombstone reports whether an item is a tombstone, without reading it. An entry whose flag has
// flipped is none, unless its value is empty: the caller reads it, and so finds the damage.
func isTombstone(it *badger.Item) bool {
	meta := it.UserMeta()
	return meta&layout.FlagTombstone != 0 && it.ValueSize() <= int64(layout.Overhead(meta))
}

// userKey returns a key of data without its slot. Damage may have made the key too short for one.
func userKey(key string) string { return key[min(len(key), layout.SlotSize):] }

// isMisplaced reports whether a key of data is in another slot than its name says. Only damage to
// the key causes that, and nobody can read, replace or delete such an entry.
func isMisplaced(key []byte) bool {
	return !layout.IsHidden(key) && cluster.KeySlot(key[layout.SlotSize:]) != layout.SlotOf(key)
}

// damagedEntry returns an entry that has the size of a damaged item, and fails its checksum too.
func (c *content) damagedEntry(it *badger.Item) *badger.Entry {
	meta := it.UserMeta() | layout.FlagSum
	size := c.valueLen(it) - layout.Overhead(it.UserMeta()) + layout.Overhead(meta)
	if size = min(max(size, 0), valueLogSize); size >= layout.ValueThreshold {
		meta |= layout.FlagLong
	}
	return &badger.Entry{Key: it.KeyCopy(nil), Value: make([]byte, size), UserMeta: meta}
}
