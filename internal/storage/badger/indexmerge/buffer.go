package indexmerge

import (
	"bytes"
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
)

// lengthSize is how many bytes precede each key in a buffer.
const lengthSize = 2

// buffer holds the next keys of one slot.
type buffer struct {
	slot cluster.Slot
	all  []byte // the keys, each behind its length
	key  []byte // the lowest one that has not been passed
	rest []byte // what follows it in all
	more bool   // the slot has keys beyond these
}

// advance goes to the next key, and reports whether the buffer has one.
func (b *buffer) advance() bool {
	if len(b.rest) == 0 {
		return false
	}
	end := lengthSize + int(binary.BigEndian.Uint16(b.rest))
	b.key, b.rest = b.rest[lengthSize:end], b.rest[end:]
	return true
}

// slotHeap implements heap.Interface. The buffer with the lowest key comes first.
type slotHeap []*buffer

func (h slotHeap) Len() int           { return len(h) }
func (h slotHeap) Less(i, j int) bool { return bytes.Compare(h[i].key, h[j].key) < 0 }
func (h slotHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *slotHeap) Push(b any)        { *h = append(*h, b.(*buffer)) }

func (h *slotHeap) Pop() any {
	last := len(*h) - 1
	b := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return b
}
