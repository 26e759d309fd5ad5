package badger

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// ContentKey begins with the database's format. That is layout.MetaFormat at first. It rises in the
// transaction that brings the first record which earlier releases would get wrong, and never falls.
// Releases refuse a format that they do not know.
const (
	// markerFormat comes with a shard marker or an emptied shard. Releases that know neither would
	// serve what was given away.
	markerFormat = 2
	// txnFormat comes with an intent, a decision, or the tombstone of one. Releases that know none
	// would write past an intent, and refuse these records in a sync.
	txnFormat = 3
)

// neededFormat returns the lowest format for the shards that the batch changes.
func (b *batch) neededFormat() byte {
	need := byte(layout.MetaFormat)
	for _, s := range b.d.Used {
		has, sd := &b.c.stats.Shards[s].Hidden, b.d.Shards[s]
		if has.SawTxn || sd.Hidden.SawTxn {
			return txnFormat
		}
		if sd.Emptied || has.Markers+sd.Hidden.Markers > 0 {
			need = markerFormat
		}
	}
	return need
}

// neededFormat returns the lowest format for all that may have been staged.
func (s *staging) neededFormat() byte {
	need := byte(layout.MetaFormat)
	for i := range s.shards {
		if s.shards[i].SawTxn {
			return txnFormat
		}
		if s.shards[i].Signed {
			need = markerFormat
		}
	}
	return need
}

// raiseFormat lets the transaction change the database's format, unless that is high enough.
func (b *batch) raiseFormat(to byte) error {
	if to <= b.c.formatNumber {
		return nil
	}
	b.formatNumber = to
	return b.set(layout.ContentKey, binary.LittleEndian.AppendUint64([]byte{to}, b.c.id))
}

// checksums says whether new entries get a checksum (layout/checksum.go). META says so before the
// first one does, so that earlier releases refuse the whole directory.
type checksums struct {
	dir            *datadir.Dir
	allowed, noted atomic.Bool
}

// use reports whether the next entry gets a checksum.
func (s *checksums) use() (bool, error) {
	if !s.noted.Load() && s.allowed.Load() {
		if err := s.dir.ChangeMeta(func(m *datadir.Meta) { m.Summed = true }); err != nil {
			return false, err
		}
		s.noted.Store(true)
	}
	return s.noted.Load(), nil
}

// AllowChecksums implements storage.Durable.
func (e *Engine) AllowChecksums() { e.sums.allowed.Store(true) }
