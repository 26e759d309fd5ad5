package conflict

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/storage"
)

const (
	// maxBusy is how many keys BusyKeys knows, and maxSeen how many of them one call reports on.
	maxBusy = 128
	maxSeen = 8
	// The reads of a key count half after each busySpan.
	busySpan = time.Second
	// A key has a baton while minWriters of the last calls that have read it have also written it.
	// With fewer, it is better that its readers run side by side, and sometimes lose.
	minWriters = 0.25
	lastCalls  = 16
	// From mostWriters on, a reader whose own writes are unknown is taken for a writer.
	mostWriters = 0.75
)

// BusyKeys are the keys over which runs have lost lately, in the tables of one node. It finds out
// which of them need a baton. The zero value is ready.
type BusyKeys struct {
	any atomic.Bool

	mu    sync.Mutex // taken after Table.mu
	keys  map[string]*busyKey
	since time.Time // of the present busySpan
}

type busyKey struct {
	baton
	name    string
	reads   int     // by the calls of this node
	writers float64 // the share of these calls that has written it
}

// NewHold returns the Hold for a call, or nil if no key is busy.
func (b *BusyKeys) NewHold() *Hold {
	if !b.any.Load() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.since) >= busySpan {
		b.age()
	}
	return &Hold{of: b}
}

// age begins a span, and forgets the keys that nobody reads any more.
func (b *BusyKeys) age() {
	b.since = time.Now()
	for name, k := range b.keys {
		k.reads /= 2
		if k.reads == 0 && k.holder == nil {
			delete(b.keys, name)
		}
	}
	b.any.Store(len(b.keys) > 0)
}

// noteLoss notes that a write to a key has broken a run. b may be nil.
func (b *BusyKeys) noteLoss(key string) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.keys[key] != nil || len(b.keys) == maxBusy && !b.dropQuietest() {
		return
	}
	if len(b.keys) == 0 {
		b.keys, b.since = map[string]*busyKey{}, time.Now()
	}
	k := &busyKey{name: strings.Clone(key)}
	b.keys[k.name] = k
	b.any.Store(true)
}

func (b *BusyKeys) dropQuietest() bool {
	var quietest *busyKey
	for _, k := range b.keys {
		if k.holder == nil && (quietest == nil || k.reads < quietest.reads) {
			quietest = k
		}
	}
	if quietest != nil {
		delete(b.keys, quietest.name)
	}
	return quietest != nil
}

// busiest counts a read of keys. It returns the one whose baton the call should take in the place
// of its present one, or nil. The caller holds mu.
func (b *BusyKeys) busiest(h *Hold, keys []storage.Key) *busyKey {
	best := h.key
	for _, key := range keys {
		k := b.keys[string(key.Key)]
		if k == nil {
			continue
		}
		if len(h.seen) < maxSeen && !slices.Contains(h.seen, k) {
			h.seen = append(h.seen, k)
			k.reads++
		}
		// Between keys that are about equally busy, calls would only pass batons to and fro.
		if k.writers >= minWriters && (best == nil || k.reads > 2*best.reads) &&
			!time.Now().Before(k.rest) {
			best = k
		}
	}
	if best == h.key {
		return nil
	}
	return best
}

// Committed notes which of its busy keys a call has written.
func (h *Hold) Committed(wrote func(key string) bool) {
	if h == nil || len(h.seen) == 0 {
		return
	}
	var share [maxSeen]float64
	for i, k := range h.seen {
		if wrote(k.name) {
			share[i] = 1
		}
	}
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	for i, k := range h.seen {
		k.writers += (share[i] - k.writers) / lastCalls
	}
}

// MostlyWritten returns the busy keys that the call has read, and that most of their readers on
// this node go on to write.
func (h *Hold) MostlyWritten() (keys []string) {
	if h == nil {
		return nil
	}
	h.of.mu.Lock()
	defer h.of.mu.Unlock()
	for _, k := range h.seen {
		if k.writers >= mostWriters {
			keys = append(keys, k.name)
		}
	}
	return keys
}
