//go:build heavy

package badger

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestPowerLostAtEachStepOfABuild(t *testing.T) {
	testkit.Slow(t)
	m := newMachine(t, SyncNever)
	m.over.Store(true)
	e := m.open()
	leaveStale(t, e)
	entries := e.Stats().Entries
	check(t, e.Close())
	m.e.Store(nil)
	m.every = 1
	cut := func(op string) {
		m.over.Store(false)
		m.cut(op)
		m.over.Store(true)
	}
	m.o.Hooks.Step = func(step string) error {
		if step == "index: step" {
			cut(step)
		}
		return nil
	}
	awaitIndex(t, openTest(t, m.o))
	cut(theEnd)
	m.comeBack(func(t testing.TB, e *Engine) {
		if checkIndexed(t, e); e.Stats().Entries != entries {
			t.Errorf("%d of %d entries are left", e.Stats().Entries, entries)
		}
	})
}

// With the longest keys, a merge keeps to its memory and a step fits a transaction.
func TestBuildWithLongKeys(t *testing.T) {
	testkit.Slow(t)
	e := openTest(t, Options{Hooks: realSizes})
	format := "%04d" + strings.Repeat("k", record.MaxKey-4)
	const n = indexmerge.MaxBytes/record.MaxKey + 32
	commitKeys(t, e, false, numbered(format, n-16, n+16)...) // these stay in the index
	asEarlierRelease(t, e)
	for i := 0; i < n; i += 32 {
		commitKeys(t, e, false, numbered(format, i, i+32)...)
	}
	commitKeys(t, e, true, numbered(format, n, n+16)...)
	c := e.cur.Load()
	m := indexmerge.New(layout.IndexKey(nil), c.filledSlots())
	for !m.Opened() {
		_, err := c.mergeSome(m)
		if check(t, err); m.Bytes() > indexmerge.MaxBytes {
			t.Fatalf("a merge holds %d bytes", m.Bytes())
		}
	}
	if !m.Postponed() {
		t.Error("the merge has all slots")
	}
	checkIndexed(t, restarted(t, e, false))
}
