package insync

import (
	"maps"
	"sync/atomic"
)

// MayMissATail reports whether a member in sync may hold an earlier try that it has yet to drop,
// and no answer would wait for that. An answer waits until all have acknowledged the inherited log.
// If that is empty, it waits for nobody.
func (g *Term) MayMissATail() bool {
	if g.Inherited > 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range g.required {
		if r.inView && !r.heard {
			return true
		}
	}
	return false
}

// lateTries holds for each sender the number up to which its tries are refused. Only senders that
// have lost a connection to a primary which went on are in it. A try is confined to one term, so
// the map ends with the term. It is replaced as a whole.
type lateTries struct {
	upTo atomic.Pointer[map[uint64]uint64]
}

// Has reports whether a try is refused.
func (l *lateTries) Has(sender, number uint64) bool {
	m := l.upTo.Load()
	return m != nil && number <= (*m)[sender]
}

// Refuse refuses all tries of a sender up to a number. The sender repeats those that it still
// waits for.
func (l *lateTries) Refuse(sender, number uint64) {
	for {
		old, next := l.upTo.Load(), map[uint64]uint64{}
		if old != nil {
			if (*old)[sender] >= number {
				return
			}
			maps.Copy(next, *old)
		}
		next[sender] = number
		if l.upTo.CompareAndSwap(old, &next) {
			return
		}
	}
}
