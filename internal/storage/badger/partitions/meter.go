package partitions

import (
	"hash/crc32"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

const (
	counters = 1 << 16
	// After halfLife changes all counters are halved, so that small partitions never add up.
	halfLife = 2 * counters
	// One of sampled changes counts in any case. That finds the partitions that grow slowly.
	sampled = 251
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// meter finds the partitions in which many keys are born or die. They share its counters by a hash.
type meter struct {
	counts  []uint8 // nil before the first change
	changes uint64
}

// count counts a change, and reports whether its partition is worth a look.
func (m *meter) count(part []byte) bool {
	if m.counts == nil {
		m.counts = make([]uint8, counters)
	}
	m.changes++
	if m.changes%halfLife == 0 {
		for i := range m.counts {
			m.counts[i] /= 2
		}
	}
	n := &m.counts[crc32.Checksum(part, castagnoli)%counters]
	*n = (*n + 1) % layout.CoverKeys
	return *n == 0 || m.changes%sampled == 0
}
