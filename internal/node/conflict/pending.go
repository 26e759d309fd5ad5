package conflict

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// Pending are the keys of a range that had an intent at one moment. A scan notes them before it
// reads a page, because only the page tells which of them matter, and by then they may have ended.
type Pending struct {
	asker
	t       *Table
	entries []*entry
}

// PendingIn returns the keys of a range that have an intent now, or nil if there are none.
func (t *Table) PendingIn(r storage.Range) *Pending {
	if _, some := t.Intents(); !some {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var entries []*entry
	for e := range t.overlapping(scope{span: &span{Range: r}}) {
		if e.of.mode == intent && e.use != request.Guards {
			entries = append(entries, e)
		}
	}
	if entries == nil {
		return nil
	}
	return &Pending{asker{plain: true}, t, entries}
}

// Await waits until the intents of the keys that matter have ended, and forgets those keys. It
// reports whether there were any. It holds up nobody, and aborts no intent. p may be nil.
func (p *Pending) Await(ctx context.Context, matters func(key []byte) bool) (bool, error) {
	if p == nil {
		return false, nil
	}
	var due []*entry
	p.entries = slices.DeleteFunc(p.entries, func(e *entry) bool {
		if !matters([]byte(e.key)) {
			return false
		}
		due = append(due, e)
		return true
	})
	for _, e := range due {
		for w := p.waitWhileHeld(e); w != nil; w = p.waitWhileHeld(e) {
			if err := p.t.Await(ctx, w); err != nil {
				return true, err
			}
		}
	}
	return len(due) > 0, nil
}

func (p *Pending) waitWhileHeld(e *entry) *Wait {
	p.t.mu.Lock()
	defer p.t.mu.Unlock()
	if e.of.broken {
		return nil
	}
	p.t.arrive(&p.asker, time.Now())
	return p.waitFor(e, time.Time{}, nil)
}
