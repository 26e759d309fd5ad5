package conflict

import (
	"slices"

	"github.com/hessonite/kv/internal/node/request"
)

// Release lets writes go on after a cut whose holder has captured the store itself. It fails if a
// write has broken the cut. The run stays, without entries, even when the node no longer serves its
// slots. The channel is closed when the run ends.
func (t *Table) Release(r *Run) (ended <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.broken || r.mode != Cut || len(r.entries) != 1 || r.entries[0].read != nil {
		return nil, ErrBroken
	}
	r.mode = snapshot // so that a late copy of its lock enters nothing
	r.captured = true
	t.release(&r.holder)
	return r.signal(), nil
}

// HasCapture reports whether Release has left a run here that has one of the given tokens.
func (t *Table) HasCapture(run request.Run) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.runs[run.ID]
	return r != nil && r.captured && slices.Contains(run.Tokens, r.Token)
}
