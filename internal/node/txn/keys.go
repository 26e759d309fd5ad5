package txn

import (
	"bytes"
	"sync"

	"github.com/hessonite/kv/internal/node/request"
)

const (
	// maxCached is how many bytes of values a run keeps, so that it need not read their keys again.
	maxCached = 8 << 20
	// A run keeps the states of its keys, and their values, in blocks of up to these sizes. It
	// leaves its memory to a later run, unless it has had more keys or writes than one block holds.
	blockKeys  = 256
	blockBytes = 64 << 10
)

// keyState is what a run knows of one key.
type keyState struct {
	asked    bool   // the run has read the key, or is about to
	cached   bool   // item is set
	replaced bool   // the run has written it in such a way that its stored entry no longer matters
	last     opLink // the run's last operation on the key
	token    *token // nil until the answer has come
	item     request.Item
}

// runKeys are the keys that a run has read or written. The zero value is ready.
type runKeys struct {
	byKey map[string]*keyState
	outer *runKeys // of a glance: those of the run whose writes it shows

	asked, askedBytes int // count the keys that are asked for
	cachedBytes       int

	states []keyState  // the last block
	values []byte      // likewise
	wanted []wantedKey // of the read that is under way
}

// find returns the state of a key, or nil.
func (r *runKeys) find(key []byte) *keyState {
	k := r.byKey[string(key)]
	if k != nil || r.outer == nil {
		return k
	}
	if written := r.outer.find(key); written != nil {
		k = r.add(key)
		k.replaced, k.last = written.replaced, written.last
	}
	return k
}

// add returns a new state for a key that has none.
func (r *runKeys) add(key []byte) *keyState {
	if r.byKey == nil {
		r.byKey = map[string]*keyState{}
	}
	if len(r.states) == cap(r.states) {
		r.states = make([]keyState, 0, min(2*cap(r.states)+2, blockKeys))
	}
	r.states = r.states[:len(r.states)+1]
	k := &r.states[len(r.states)-1]
	r.byKey[string(key)] = k
	return k
}

// cache keeps a copy of what a key holds, if that fits.
func (r *runKeys) cache(k *keyState, it request.Item) {
	k.cached = r.cachedBytes+len(it.Value) <= maxCached
	if k.cached {
		r.cachedBytes += len(it.Value)
		k.item = it
		k.item.Value = r.copyOf(it.Value)
	}
}

func (r *runKeys) copyOf(value []byte) []byte {
	if len(value) == 0 || len(value) > blockBytes/2 {
		return bytes.Clone(value)
	}
	if len(value) > cap(r.values)-len(r.values) {
		r.values = make([]byte, 0, min(2*cap(r.values)+len(value), blockBytes))
	}
	r.values = append(r.values, value...)
	return r.values[len(r.values)-len(value):]
}

// memory is the keys and writes of a run.
type memory struct {
	keys   runKeys
	writes writes
}

var memories = sync.Pool{New: func() any { return new(memory) }}

// recycle leaves the memory to another run. Nothing that it holds has left the run.
func (m *memory) recycle() {
	r, w := &m.keys, &m.writes
	if max(len(r.byKey), len(w.ops), cap(r.wanted)) > blockKeys {
		return
	}
	clear(r.byKey)
	clear(r.states)
	clear(r.wanted[:cap(r.wanted)])
	clear(w.ops)
	*r = runKeys{byKey: r.byKey, states: r.states[:0], values: r.values[:0], wanted: r.wanted[:0]}
	*w = writes{ops: w.ops[:0], earlier: w.earlier[:0]}
	memories.Put(m)
}
