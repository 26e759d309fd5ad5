package guard

import (
	"encoding/binary"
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
	// sideBySide is how many searches take turns. A processor awaits only a few fetches at once.
	sideBySide = 16
	// maxExpected bounds the searches before one commit. Their nodes have to stay in the cache.
	maxExpected = 256
	// nodeEnd is about where a node and its key end. That may be in a second line of the cache.
	nodeEnd = 56
)

// search is on its way to the last node below a key. It compares only the first bytes of keys.
// These mostly differ, because they begin with the slot.
type search struct {
	prefix uint64
	level  int
	at     uint32 // a node below the key
	next   uint32 // the node that follows it on that level; 0: none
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
		m.touched = inside(m.list()).find(m.expected)
	}
	m.expected = m.expected[:0]
}

// find carries out searches. It changes their order. The result means nothing, but without it the
// compiler would leave out the fetches.
func (l *skiplist) find(all []search) (touched byte) {
	buf := l.arena.buf
	head := uint32(uintptr(unsafe.Pointer(l.head)) - uintptr(unsafe.Pointer(&buf[0])))
	for i := range all {
		all[i].at, all[i].level = head, int(l.height.Load())
	}
	for len(all) > 0 {
		now := all[:min(len(all), sideBySide)]
		for i := range now { // nothing here depends on a fetch, so they all overlap
			node := int(now[i].next)
			touched += buf[node+nodeKey] + buf[min(node+nodeEnd, len(buf)-1)]
		}
		done := 0
		for i := range now {
			if !now[i].step(buf) {
				now[i], now[done] = now[done], now[i]
				done++
			}
		}
		all = all[done:]
	}
	return touched
}

// step goes to the next node, or else one level down. It returns false at the end.
func (s *search) step(buf []byte) bool {
	if s.level--; s.next != 0 {
		key := buf[binary.NativeEndian.Uint32(buf[s.next+nodeKey:]):] // its version has eight bytes
		// A branch would be guessed wrong half of the time.
		_, below := bits.Sub64(binary.BigEndian.Uint64(key), s.prefix, 0)
		s.at += (s.next - s.at) * uint32(below)
		s.level += int(below)
	}
	if s.level < 0 {
		return false
	}
	s.next = binary.NativeEndian.Uint32(buf[int(s.at)+nodeTower+4*s.level:])
	return true
}
