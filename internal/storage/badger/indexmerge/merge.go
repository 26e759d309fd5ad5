package indexmerge

import (
	"bytes"
	"container/heap"
	"encoding/binary"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

const (
	// MaxBytes bounds the buffers of a merge. The slots have equal shares of three quarters of it,
	// up to maxShare. The rest is for keys that are longer than a share.
	MaxBytes = 8 << 20
	maxShare = 32 << 10
	// A step changes up to StepKeys keys with about stepBytes, and passes up to stepPasses. Writers
	// can commit between two steps.
	StepKeys   = 512
	stepBytes  = 64 << 10
	stepPasses = 16 * StepKeys
	// openedAtOnce is how many slots one call of Open reads.
	openedAtOnce = 64
)

// Source calls f with the live keys of a slot that are not below from, in order, until f returns
// false. The keys are those of users, and are valid only during the call.
type Source func(slot cluster.Slot, from []byte, f func(key []byte) bool) error

// Merge merges the slots. After an error it cannot go on: begin a new one at the Cursor of the last
// step that was committed.
type Merge struct {
	from     []byte // the key of the index at which the next step begins
	unopened []cluster.Slot
	slots    slotHeap
	share    int
	bytes    int // of all buffers
	scratch  []byte
	// elsewhere marks the slots whose keys another pass compares.
	elsewhere [cluster.NumSlots]bool

	part []byte // of the last live key
	run  int    // how many live keys of it have come

	postponed []cluster.Slot
	again     []byte // where the next pass begins; nil: there is none
}

// New returns a merge that begins at a key of the index. slots are those that have keys.
func New(from []byte, slots []cluster.Slot) *Merge {
	share := min(MaxBytes/4*3/max(len(slots), 1), maxShare)
	return &Merge{from: from, unopened: slots, share: share}
}

// Bytes returns how much memory the buffers take.
func (m *Merge) Bytes() int { return m.bytes }

// Postponed reports whether the merge has needed more than one pass so far.
func (m *Merge) Postponed() bool { return m.elsewhere != [cluster.NumSlots]bool{} }

// Opened reports whether Next may be called. Otherwise Open has more to do.
func (m *Merge) Opened() bool { return len(m.unopened) == 0 }

// Open reads the first keys of some more slots.
func (m *Merge) Open(read Source) error {
	n := min(len(m.unopened), openedAtOnce)
	for _, slot := range m.unopened[:n] {
		b := &buffer{slot: slot}
		if ok, err := m.fill(b, m.from[1:], read); err != nil {
			return err
		} else if ok {
			heap.Push(&m.slots, b)
		}
	}
	m.unopened = m.unopened[n:]
	return nil
}

// fill reads the next keys of a slot. It returns false if the slot has left this pass.
func (m *Merge) fill(b *buffer, from []byte, read Source) (ok bool, err error) {
	m.bytes -= cap(b.all)
	keys := m.scratch[:0]
	b.more = false
	err = read(b.slot, from, func(key []byte) bool {
		if b.more = len(keys) > 0 && len(keys)+lengthSize+len(key) > m.share; !b.more {
			keys = append(binary.BigEndian.AppendUint16(keys, uint16(len(key))), key...)
		}
		return !b.more
	})
	m.scratch = keys
	if err != nil || len(keys) == 0 {
		return false, err
	}
	if cap(b.all) < len(keys) || cap(b.all) > m.share {
		b.all = make([]byte, 0, len(keys))
	}
	b.all = append(b.all[:0], keys...)
	if m.bytes+cap(b.all) > MaxBytes {
		m.postponed, m.elsewhere[b.slot] = append(m.postponed, b.slot), true
		if m.again == nil {
			m.again = m.from
		}
		return false, nil
	}
	m.bytes, b.rest = m.bytes+cap(b.all), b.all
	b.advance()
	return true, nil
}

// pop passes the lowest key, and those of its slot that are below end.
func (m *Merge) pop(read Source, end []byte) (err error) {
	b := m.slots[0]
	stays := b.advance()
	for stays && bytes.Compare(b.key, end) < 0 {
		stays = b.advance()
	}
	if !stays && b.more {
		if end == nil {
			end = append(bytes.Clone(b.key), 0)
		}
		stays, err = m.fill(b, end, read)
	} else if !stays {
		m.bytes -= cap(b.all)
	}
	if stays {
		heap.Fix(&m.slots, 0)
	} else {
		heap.Pop(&m.slots)
	}
	return err
}

// Step is what one transaction of a build corrects.
type Step struct {
	Fixes []Fix
	size  int
	Taken int // how many live keys it covers
	// Cursor is the key below which the index is complete after this step. That is layout.IndexEnd
	// after the last one.
	Cursor []byte
}

// Fix is a key that the index lacks, or has in error.
type Fix struct {
	Key   []byte
	Lives bool
}

func (s *Step) fix(key []byte, lives bool) {
	s.Fixes, s.size = append(s.Fixes, Fix{layout.IndexKey(key), lives}), s.size+len(key)
}

// From returns the key of the index at which the next step begins.
func (m *Merge) From() []byte { return m.from }

// Next returns the next differences between the slots and the index that txn shows. verify gets the
// range of the index that it has read.
func (m *Merge) Next(
	txn *badger.Txn, read Source, verify func(first, last []byte) error,
) (s Step, err error) {
	w := NewWalk(txn, m.from, layout.IndexEnd, false)
	defer w.Close()
	next := layout.IndexEnd
	for n, more := 0, w.Next(); more || len(m.slots) > 0; n++ {
		var key []byte
		if more {
			key = w.Key[1:]
		}
		lives := len(m.slots) > 0 && (!more || bytes.Compare(m.slots[0].key, key) <= 0)
		if lives {
			key = m.slots[0].key
		}
		if n == stepPasses || len(s.Fixes) == StepKeys || s.size >= stepBytes {
			next = layout.IndexKey(key)
			break
		}
		if lives && m.deservesCover(key) { // the entries that follow under it go
			s.fix(layout.CoverKey(m.part)[1:], true)
			if err := m.pop(read, layout.PrefixEnd(m.part)); err != nil {
				return s, err
			}
			continue
		}
		met := more && bytes.Equal(key, w.Key[1:])
		if indexed := met && w.Live; lives && !indexed ||
			indexed && !lives && !m.elsewhere[cluster.KeySlot(key)] && !layout.IsCover(key) {
			s.fix(key, lives)
		}
		if lives {
			s.Taken++
			if err := m.pop(read, nil); err != nil {
				return s, err
			}
		}
		if met {
			more = w.Next()
		}
	}
	if err := verify(m.from, next); err != nil {
		return s, err
	}
	s.Cursor = m.moveTo(next)
	return s, nil
}

// deservesCover counts a live key, and reports whether its partition has enough of them now.
func (m *Merge) deservesCover(key []byte) bool {
	part := layout.PartitionOf(key)
	if !bytes.Equal(part, m.part) {
		m.part, m.run = append(m.part[:0], part...), 0
	}
	m.run++
	return part != nil && m.run == layout.CoverKeys
}

// moveTo ends a step, and returns its cursor. At the end of a pass it begins the next one.
func (m *Merge) moveTo(next []byte) (cursor []byte) {
	m.from = next
	if m.again == nil {
		return next
	}
	cursor = m.again
	if bytes.Equal(next, layout.IndexEnd) {
		*m = *New(m.again, m.postponed)
		for slot := range m.elsewhere {
			m.elsewhere[slot] = true
		}
		for _, slot := range m.unopened {
			m.elsewhere[slot] = false
		}
	}
	return cursor
}
