package badger

import "sync/atomic"

// pins counts the short reads that run, so that versions which one of them may need are not
// discarded. It counts in two halves: the reads that began before the last call of Turn, and those
// that began after it. When the older half is empty, everybody reads at or above the sequence
// number that was current at that call.
type pins struct {
	epoch  atomic.Uint64
	counts [2]struct {
		n atomic.Int64
		_ [56]byte // so that each has a cache line
	}
}

// Begin counts a read, and returns what End needs. The reader must choose its sequence number after
// Begin.
func (p *pins) Begin() uint64 {
	for {
		e := p.epoch.Load()
		p.counts[e&1].n.Add(1)
		if p.epoch.Load() == e {
			return e
		}
		p.counts[e&1].n.Add(-1)
	}
}

// End ends the read for which Begin has returned e.
func (p *pins) End(e uint64) { p.counts[e&1].n.Add(-1) }

// Turn makes the present half the older one. The other half must be empty.
func (p *pins) Turn() { p.epoch.Add(1) }

// OlderEmpty reports whether all reads of the older half have ended.
func (p *pins) OlderEmpty() bool { return p.counts[(p.epoch.Load()+1)&1].n.Load() == 0 }
