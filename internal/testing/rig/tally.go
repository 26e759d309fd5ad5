package rig

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Tally counts the faults and events that runs have reached. It is safe for concurrent use, and the
// zero value is empty.
type Tally struct {
	mu     sync.Mutex
	counts map[string]int
}

// Add counts an event once.
func (t *Tally) Add(event string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[event]++
}

// Missing returns those of the events that were never counted.
func (t *Tally) Missing(events ...string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var missing []string
	for _, event := range events {
		if t.counts[event] == 0 {
			missing = append(missing, event)
		}
	}
	return missing
}

// String returns each event with its count, on a new line.
func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	for _, event := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&b, "\n%9d %s", t.counts[event], event)
	}
	return b.String()
}
