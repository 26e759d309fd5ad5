package kvhttprate

import (
	"sync"
	"time"
)

// rememberFor is how long a client that is at its limit is refused without a look at the store.
const rememberFor = 250 * time.Millisecond

// refused has the counts of clients that are at their limit. All requests wait behind httprate's
// mutex, so a flood that cost a round trip for each refusal would hold up every other client.
//
// Counts only rise, so an old one refuses nobody wrongly. It holds no more entries than the store
// has answered reads in rememberFor.
type refused struct {
	mu     sync.Mutex
	since  time.Time
	counts map[string][2]int // by the key of the present window
}

func (r *refused) get(key []byte) (counts [2]int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts, ok = r.counts[string(key)]
	return counts, ok && time.Since(r.since) < rememberFor
}

func (r *refused) put(key []byte, counts [2]int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.since) >= rememberFor {
		r.since, r.counts = time.Now(), map[string][2]int{}
	}
	r.counts[string(key)] = counts
}

func (r *refused) forget(key []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.counts, string(key))
}
