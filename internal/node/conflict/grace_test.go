package conflict

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/internal/node/request"
)

func TestOlderRunLetsOneFinishThatHasLockedAhead(t *testing.T) {
	const after = aheadGrace / 5
	for name, c := range map[string]struct {
		next  func(*testing.T, *Table, *Run) // what the younger run does
		waits time.Duration                  // the older one
	}{
		"ends":  {func(_ *testing.T, table *Table, r *Run) { table.End(r.id) }, after},
		"hangs": {func(*testing.T, *Table, *Run) {}, aheadGrace},
		"waits for the older one": {func(t *testing.T, table *Table, r *Run) {
			if err := table.ReadKeys(r, placed("b")).Ahead().Enter(t.Context()); err != ErrBroken {
				t.Errorf("the younger run of a deadlock gets %v", err)
			}
		}, after},
	} {
		synctest.Test(t, func(t *testing.T) {
			table := quietTable()
			older := table.Begin(request.RunID{Age: request.Age{Time: 1}}, Exclusive, 0, nil)
			younger := table.Begin(request.RunID{Age: request.Age{Time: 2}}, Exclusive, 0, nil)
			carryOut(t, table.ReadKeys(older, placed("b")))
			carryOut(t, table.ReadKeys(younger, placed("a")).Ahead())
			time.AfterFunc(after, func() { c.next(t, table, younger) })
			began := time.Now()
			carryOut(t, table.ReadKeys(older, placed("a")))
			if took := time.Since(began); took != c.waits {
				t.Errorf("if the younger run %s, the older waits %v, want %v", name, took, c.waits)
			}
			synctest.Wait()
		})
	}
}
