package guard

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unsafe"
)

// Badger puts one key after the other into its skiplist. Each search passes some thirty nodes, and
// the processor waits for most of them: it learns where a node is only from the one before. But it
// can fetch several nodes at once if they belong to different searches. So Prefetch makes the
// searches of a commit side by side, and Badger's own then find their nodes in the cache.
//
// Prefetch only reads. A search that takes a wrong turn costs nothing but time.

const (
	// sideBySide is how many searches take turns. A processor awaits no more fetches at a time.
	sideBySide = 16
	// maxExpected bounds the searches before one commit. More would not stay in the cache.
	maxExpected = 256
)

// search is on its way to the last node below a key. It compares only the first bytes of keys.
// These mostly differ, because they begin with the slot.
type search struct {
	prefix uint64
	level  int
	at     uint32 // a node below the key
	next   uint32 // the node that follows it on that level; 0: none
	found  uint64 // the prefix of next
}

func searchFor(key []byte) search {
	var prefix [8]byte
	copy(prefix[:], key)
	return search{prefix: binary.BigEndian.Uint64(prefix[:])}
}

// Expect notes a key of the next commit.
func (m *Memtable) Expect(key []byte) {
	if m != nil && len(m.expected) < maxExpected {
		m.expected = append(m.expected, searchFor(key))
	}
}

// Prefetch brings the nodes that the expected keys will pass into the processor's cache.
func (m *Memtable) Prefetch() {
	if m == nil {
		return
	}
	if len(m.expected) > 2 { // a lone write and the commit's own key would gain nothing
		inside(m.list()).find(m.expected)
	}
	m.expected = m.expected[:0]
}

// find carries out searches. It changes their order.
func (l *skiplist) find(all []search) {
	buf := l.arena.buf
	head := uint32(uintptr(unsafe.Pointer(l.head)) - uintptr(unsafe.Pointer(&buf[0])))
	for i := range all {
		all[i].at, all[i].level = head, int(l.height.Load())-1
	}
	for len(all) > 0 {
		now := all[:min(len(all), sideBySide)]
		for i := range now {
			now[i].look(buf)
		}
		done := 0
		for i := range now {
			if !now[i].step() {
				now[i], now[done] = now[done], now[i]
				done++
			}
		}
		all = all[done:]
	}
}

// look fetches the next node. It decides nothing by what that holds, so the processor can go on to
// the next search meanwhile. Each key has at least the eight bytes of its version.
func (s *search) look(buf []byte) {
	s.next = binary.NativeEndian.Uint32(buf[int(s.at)+nodeTower+4*s.level:])
	if s.found = math.MaxUint64; s.next != 0 {
		s.found = binary.BigEndian.Uint64(buf[binary.NativeEndian.Uint32(buf[s.next+nodeKey:]):])
	}
}

// step goes to the next node, or else one level down. It returns false at the end. It computes
// rather than branches, because the processor would guess wrong half of the time.
func (s *search) step() bool {
	_, below := bits.Sub64(s.found, s.prefix, 0)
	s.at += (s.next - s.at) * uint32(below)
	s.level -= 1 - int(below)
	return s.level >= 0
}
