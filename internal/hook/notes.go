package hook

import "sync"

// Notes are the few things that package kvtable remembers during one run of a transaction. Nil Notes
// remember nothing.
type Notes struct {
	// A run refuses a second goroutine with an error. That must not crash here first.
	mu    sync.Mutex
	notes []note
	first [4]note // spares most runs an allocation
}

type note struct{ key, value any }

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
func (n *Notes) Set(key, value any) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range n.notes {
		if n.notes[i].key == key {
			n.notes[i].value = value
			return
		}
	}
	if n.notes == nil {
		n.notes = n.first[:0]
	}
	n.notes = append(n.notes, note{key, value})
}

// Clear forgets everything.
func (n *Notes) Clear() {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notes = nil
}
