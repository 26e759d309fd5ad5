package conflict

import (
	"slices"

	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// Intent holds the keys that a run has prepared in one slot.
type Intent struct{ holder }

// AddIntent enters an intent, with the use of each key. The caller holds the lock of its shard, or
// does not serve it yet.
func (t *Table) AddIntent(id request.RunID, keys []storage.Key, uses []request.Use) *Intent {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.intents.Add(1) // before the number, in the reverse order of Intents
	in := &Intent{holder{id: id, mode: intent, number: t.prepared.Add(1)}}
	if in.adds = slices.Contains(uses, request.Adds); in.adds {
		t.adding.Add(1)
		t.added.Add(1)
	}
	t.enter(&in.holder, scope{keys: keys, uses: uses}, nil)
	ring(t.busy)
	return in
}

// EndIntent removes an intent. It may be called again.
func (t *Table) EndIntent(in *Intent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if in.broken {
		return
	}
	t.breakAll([]*holder{&in.holder})
	t.intents.Add(-1)
	if in.adds {
		t.adding.Add(-1)
	}
}

// Wounds gets a signal when TakeWounded has something.
func (t *Table) Wounds() <-chan struct{} { return t.wound }

// TakeWounded returns the runs whose intents should be aborted, because older requests wait for
// them. It tells of each intent once.
func (t *Table) TakeWounded() (runs []request.RunID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	runs, t.wounded = t.wounded, nil
	return runs
}

// Intents returns a number that rises with each new intent, and whether there is any now.
func (t *Table) Intents() (number uint64, some bool) {
	return t.prepared.Load(), t.intents.Load() > 0
}

// Additions is Intents for those that have additions.
func (t *Table) Additions() (number uint64, some bool) {
	return t.added.Load(), t.adding.Load() > 0
}
