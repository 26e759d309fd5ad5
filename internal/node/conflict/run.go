package conflict

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// Silence is how long the table keeps a run whose caller it does not hear from.
const Silence = 10 * time.Second

// ErrBroken means that what a run has read may have changed, or that the run has lost its locks.
var ErrBroken = fmt.Errorf("%w: the transaction has lost to another writer", kverr.ErrConflict)

// Run is what a primary knows of a run of a transaction, or of a snapshot.
type Run struct {
	holder
	// Token stands for all that the run has read here. If the table forgets the run, its next read
	// gets another token. So an unknown token is a broken one.
	Token uint64

	owner any
	heard time.Time
	saved savedEntries // of a snapshot
}

// Begin returns a run, which it creates if need be. owner stands for the slots and the term that
// the node serves. A run of another owner does not count. limit is for how long a Cut holds off
// writes.
func (t *Table) Begin(id request.RunID, mode Mode, limit time.Duration, owner any) *Run {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.runs[id]
	if r == nil || r.owner != owner {
		t.end(r)
		r = &Run{holder: holder{id: id, mode: mode, limit: limit}, Token: rand.Uint64() | 1,
			owner: owner}
		if t.runs[id] = r; len(t.runs) == 1 {
			ring(t.busy)
		}
	}
	r.heard = time.Now()
	return r
}

// Check returns ErrBroken unless all tokens of a run are intact. It counts as hearing from the
// caller. Without tokens the run may be nil.
func (t *Table) Check(id request.RunID, tokens []uint64, owner any) (*Run, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.check(id, tokens, owner)
}

func (t *Table) check(id request.RunID, tokens []uint64, owner any) (*Run, error) {
	r := t.runs[id]
	if r != nil {
		r.heard = time.Now()
	}
	for _, token := range tokens {
		if r == nil || r.broken || r.Token != token || r.owner != owner {
			return nil, ErrBroken
		}
	}
	return r, nil
}

// HeardWithin reports whether the caller of a run was heard from lately.
func (t *Table) HeardWithin(id request.RunID, d time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.runs[id]
	return r != nil && time.Since(r.heard) <= t.o.Stretch(d)
}

// End forgets a run.
func (t *Table) End(id request.RunID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(t.runs[id])
}

func (t *Table) end(r *Run) {
	if r == nil {
		return
	}
	delete(t.runs, r.id)
	t.breakAll([]*holder{&r.holder})
	if i := slices.Index(t.pinned, r); i >= 0 {
		t.pinned = slices.Delete(t.pinned, i, i+1)
		t.saved -= r.saved.bytes
		r.saved = savedEntries{}
		t.snapshots.Add(-1)
	}
}

// Sweep forgets the runs that are silent, and those of other owners. It reports whether any is
// left.
func (t *Table) Sweep(owner any) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.runs) == 0 {
		return false
	}
	since := time.Now().Add(-t.o.Stretch(Silence))
	for _, r := range t.runs {
		if r.owner != owner || r.heard.Before(since) {
			t.end(r)
		}
	}
	return len(t.runs) > 0
}
