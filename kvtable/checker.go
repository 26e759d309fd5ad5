package kvtable

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file decides when a node checks its tables without being asked, and in which order.

// checker looks after all tables of a node. It checks one at a time, so that its pace holds however
// many there are.
type checker struct {
	mu     sync.Mutex
	tables map[string]prepared // by name
	busy   atomic.Bool

	hashing sync.Once
	hash    string // of the executable, unless a test has set another
}

type prepared struct {
	*table
	since clock.Stopwatch
}

func checkerOf(n *kv.Node) *checker { return hook.Attached[checker](n) }

func (c *checker) program() string {
	c.hashing.Do(func() {
		if c.hash == "" {
			c.hash = thisProgram()
		}
	})
	return c.hash
}

// startChecking hands a table that is prepared to its node's checker. Of several declarations with
// one name, the last counts.
func (t *table) startChecking(n *kv.Node) {
	if len(t.indexes) == 0 {
		return
	}
	tableformat.UseOf(n).Store(true)
	c := checkerOf(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		c.tables = map[string]prepared{}
		n.Go(func(ctx context.Context) {
			for sleep(ctx, attendEvery) {
				c.attend(ctx, n)
			}
		})
	}
	if c.tables[t.name].table != t {
		c.tables[t.name] = prepared{t, clock.Start()}
	}
}

func (c *checker) byName() []prepared {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.tables),
		func(a, b prepared) int { return cmp.Compare(a.name, b.name) })
}

// attend tells each table that this build runs, and starts the checks that are due.
func (c *checker) attend(ctx context.Context, n *kv.Node) {
	all := c.byName()
	var due []*table
	tried := map[*table]time.Time{}
	for _, p := range all {
		if p.since.Elapsed() < attendEvery {
			continue
		}
		var wanted bool
		err := p.editChecks(ctx, n, func(c *checks, own *build, now time.Time) {
			wanted, tried[p.table] = isDue(own, now), c.Tried
		})
		if err == nil && wanted && p.since.Elapsed() >= checkAfter { // an error passes by itself
			due = append(due, p.table)
		}
	}
	if len(due) == 0 || !c.busy.CompareAndSwap(false, true) {
		return
	}
	// A table whose check every deployment interrupts must not keep the others from theirs.
	slices.SortStableFunc(due, func(a, b *table) int { return tried[a].Compare(tried[b]) })
	n.Go(func(ctx context.Context) {
		defer c.busy.Store(false)
		// All processes of a program have the same tables, and so ask for the same key.
		withLease(ctx, n, all[0].keys.Turn(), func() []byte { return nil }, func() {
			for _, t := range due {
				t.checkUnasked(ctx, n)
			}
		})
	})
}
