package conflict

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
)

// Silence is how long the table keeps a run whose caller it does not hear from.
const Silence = 10 * time.Second

// ErrBroken means that what a run has read may have changed, or that the run has lost its locks.
var ErrBroken = fmt.Errorf("%w: the transaction has lost to another writer", kverr.ErrConflict)

// errOverdue means that a plain write has broken a run, although that kept reading.
var errOverdue = fmt.Errorf("%w: %w", ErrBroken, kverr.ErrOverdue)

// loss returns the error of a run that is broken. It matches ErrBroken.
func (h *holder) loss() error { return cmp.Or(h.why, ErrBroken) }

// Run is what a primary knows of a run of a transaction, or of a snapshot.
type Run struct {
	holder
	// Token stands for all that the run has read here. If the table forgets the run, its next read
	// gets another token. So an unknown token is a broken one.
	Token uint64

	owner any
	heard time.Time
	view  *view // of a snapshot
	// captured means that the run only keeps a capture of the store alive: see Release.
	captured bool
	overdue  atomic.Int64 // of a snapshot: see SetOverdue

	// These are of the snapshot of a query: see MarkQuery.
	ofQuery  bool
	pinnedAt cluster.LSN
}

// Begin returns a run, which it creates if need be. owner stands for the slots and the term that
// the node serves. A run of another owner does not count. limit is for how long a Cut holds off
// writes.
func (t *Table) Begin(id request.RunID, mode Mode, limit time.Duration, owner any) *Run {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.gone.has(id) {
		return &Run{holder: holder{id: id, mode: mode, broken: true}}
	}
	r := t.runs[id]
	if r == nil || r.owner != owner {
		t.end(r)
		r = &Run{holder: holder{id: id, mode: mode, limit: limit}, Token: rand.Uint64() | 1,
			owner: owner}
		t.runs[id] = r
		if len(t.runs) == 1 {
			ring(t.busy)
		}
	}
	r.heard = time.Now()
	return r
}

// Locks reports whether the reads of a run take locks.
func (t *Table) Locks(r *Run) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return r.mode == Shared || r.mode == Exclusive
}

// KeepLocks notes that the function of a run has taken little time of its own so far. The run
// spends its time on reads, so other runs go on waiting for its locks.
func (t *Table) KeepLocks(r *Run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.active = time.Now()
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
	if r == nil && t.gone.has(id) {
		return nil, ErrBroken
	} else if r != nil {
		r.heard = time.Now()
	}
	for _, token := range tokens {
		if r == nil || r.Token != token || r.owner != owner {
			return nil, ErrBroken
		}
		if r.broken {
			return nil, r.loss()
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

// Abandon is End for a run of which a request may still be on its way, or wait here. That request
// is refused. Otherwise it would take locks or prepare intents that nobody ends.
func (t *Table) Abandon(id request.RunID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(t.runs[id])
	if place := t.queued[id]; place != nil {
		t.release(place)
	}
	t.gone.add(id)
	ring(t.busy)
}

// goneRuns remembers each abandoned run for at least half of Silence. A request that comes even
// later is cleared up as that of a dead caller is.
type goneRuns struct {
	recent, older map[request.RunID]bool
	since         time.Time // of recent
}

func (g *goneRuns) add(id request.RunID) {
	if g.recent == nil {
		g.recent, g.since = map[request.RunID]bool{}, time.Now()
	}
	g.recent[id] = true
}

func (g *goneRuns) has(id request.RunID) bool { return g.recent[id] || g.older[id] }

// sweep reports whether any is left.
func (g *goneRuns) sweep() bool {
	if time.Since(g.since) >= Silence/2 {
		g.older = g.recent
		g.recent = nil
		g.since = time.Now()
	}
	return g.recent != nil || g.older != nil
}

func (t *Table) end(r *Run) {
	if r == nil {
		return
	}
	delete(t.runs, r.id)
	t.breakAll([]*holder{&r.holder})
	if r.view != nil {
		t.unpin(r)
	}
}

// Sweep forgets the runs that are silent, and those of other owners unless they keep a capture. It
// reports whether any is left.
func (t *Table) Sweep(owner any) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.runs) == 0 {
		return t.gone.sweep()
	}
	since := time.Now().Add(-t.o.Stretch(Silence))
	for _, r := range t.runs {
		if r.owner != owner && !r.captured || r.heard.Before(since) {
			t.end(r)
		}
	}
	return t.gone.sweep() || len(t.runs) > 0
}
