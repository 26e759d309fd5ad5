package hook

import (
	"slices"
	"sync"
)

// Notes are the few things that package kvtable remembers during one run of a transaction. Nil Notes
// remember nothing.
type Notes struct {
	// A run refuses a second goroutine with an error. That must not crash here first.
	mu    sync.Mutex
	notes []note
	first [4]note // spares most runs an allocation
}

type note struct {
	key, value any
	kept       bool // Clear leaves it
}

// Get returns the value that was last set for a key, or nil. Keys must be comparable.
func (n *Notes) Get(key any) any {
	if n == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range n.notes {
		if n.notes[i].key == key {
			return n.notes[i].value
		}
	}
	return nil
}

// Set notes a value.
func (n *Notes) Set(key, value any) { n.set(note{key: key, value: value}) }

// Keep notes a value that Clear leaves, because the run could not read it again.
func (n *Notes) Keep(key, value any) { n.set(note{key: key, value: value, kept: true}) }

func (n *Notes) set(next note) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range n.notes {
		if n.notes[i].key == next.key {
			n.notes[i] = next
			return
		}
	}
	if n.notes == nil {
		n.notes = n.first[:0]
	}
	n.notes = append(n.notes, next)
}

// Clear forgets everything that was noted with Set.
func (n *Notes) Clear() { n.Forget(func(any) bool { return true }) }

// Reset forgets everything, also what was noted with Keep.
func (n *Notes) Reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notes = nil
}

// Forget is Clear for the keys that match. matches must not use the notes.
func (n *Notes) Forget(matches func(key any) bool) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notes = slices.DeleteFunc(n.notes, func(old note) bool { return !old.kept && matches(old.key) })
}
