package replog

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/logentry"
)

// LastChange returns the LSN of the last entry above after, and up to last, that has a record for
// which concerns returns true, or 0. If the log has dropped entries above after, they count as such
// entries. It includes entries that may not be read yet.
func (r *Log) LastChange(
	after, last cluster.LSN, concerns func(slot cluster.Slot, key []byte) bool,
) (found cluster.LSN) {
	type part struct {
		entries []byte
		fills   fills
	}
	parts := make([]part, 0, 2) // the newest first
	r.mu.Lock()
	if after < r.floor {
		found = min(r.floor, last)
	}
	for _, c := range slices.Backward(r.chunks) {
		if c.last <= after {
			break
		}
		c.lent = true
		parts = append(parts, part{c.buf[c.seek(after):], c.fills})
	}
	r.mu.Unlock()
	for _, p := range parts {
		p.fills.wait(after, last)
		lsn := cluster.LSN(0)
		for b := p.entries; len(b) > 0 && logentry.LSN(b) <= last; b = b[logentry.Size(b):] {
			if logentry.HasKey(b, concerns) {
				lsn = logentry.LSN(b)
			}
		}
		if lsn > 0 {
			return lsn
		}
	}
	return found
}
