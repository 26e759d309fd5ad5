//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// asEarlierRelease lets an engine commit a run as the releases without a key index do, and go on
// like them. `.ci/promises rollback` does that with a real one.
func asEarlierRelease(t testing.TB, e *Engine) {
	t.Helper()
	check(t, e.do(func(c *content) error {
		c.index.off, c.index.flag = true, 0
		b := c.begin()
		defer b.discard()
		return b.commitBase(c.base.LSN)
	}))
}

// restarted closes or kills an engine, and opens what it has left.
func restarted(t *testing.T, e *Engine, kill bool) *Engine {
	t.Helper()
	check(t, e.secure(e.cur.Load())) // a kill would undo the steps of the index
	o := e.o
	if kill {
		o.Dir = copyOf(t, o.Dir)
	}
	check(t, e.Close())
	return openTest(t, o)
}

// leaveStale lets an engine write as an earlier release. Its index then lacks keys, and has others
// in error. A build takes several steps.
func leaveStale(t *testing.T, e *Engine) {
	t.Helper()
	commitKeys(t, e, false, numbered("a%d", 0, 20)...)
	asEarlierRelease(t, e)
	commitKeys(t, e, true, numbered("a%d", 0, 10)...)
	commitKeys(t, e, false, numbered("k%d", 0, indexmerge.StepKeys)...)
	commitKeys(t, e, false, numbered("l%d", 0, indexmerge.StepKeys)...)
	commitKeys(t, e, false, numbered("m{x}%d", 0, 2*indexmerge.StepKeys)...)
}

// gate lets only so many steps of a build pass.
type gate struct{ steps atomic.Int64 }

func (g *gate) hook(step string) error {
	if step == "index: step" && g.steps.Add(-1) < 0 {
		return errors.New("not now")
	}
	return nil
}

// pass lets some steps pass, in virtual time.
func (g *gate) pass(steps int64) {
	synctest.Wait()
	g.steps.Store(steps)
	time.Sleep(2 * indexRetry)
	synctest.Wait()
}

// An earlier release changes keys and not their number, after a build or in the middle of one.
func TestStaleIndexIsNotTrusted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		o := beforePowerLoss(t)
		o.Hooks.Step = g.hook
		e := openTest(t, o)
		commitKeys(t, e, false, numbered("{x}%02d", 10, 74)...)
		for i := range 4 {
			asEarlierRelease(t, e)
			commitKeys(t, e, true, fmt.Sprintf("{x}%02d", 10+i))
			commitKeys(t, e, false, fmt.Sprintf("{x}%02d", i))
			g.pass(0)
			e = restarted(t, e, i >= 2)
			commitKeys(t, e, false, "other") // this run does not make the index good
			e = restarted(t, e, i < 2)
			err := e.Keys(t.Context(), storage.Range{}, false, func([]byte) bool { return true })
			if !errors.Is(err, storage.ErrNoIndex) {
				t.Fatalf("a stale index answers: %v", err)
			}
			if i%2 == 0 {
				g.pass(1)
				continue
			}
			g.pass(100)
			checkIndexed(t, e)
		}
	})
}

// A process is killed after each step of a build. The next one goes on from there.
func TestKillAtEachStepOfABuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		o := beforePowerLoss(t)
		o.Hooks.Step = g.hook
		e := openTest(t, o)
		leaveStale(t, e)
		steps := 0
		for before := (storage.IndexStatus{}); before.State != storage.IndexReady; steps++ {
			e = restarted(t, e, true)
			if got := e.Index(); got.Done != before.Done || got.Total != e.Stats().Entries ||
				steps > 9 {
				t.Fatalf("after %d steps the build was at %+v, and goes on at %+v",
					steps, before, got)
			}
			g.pass(1)
			before = e.Index()
		}
		if steps < 4 {
			t.Errorf("the build had only %d steps", steps)
		}
		if e = restarted(t, e, true); e.Index().State != storage.IndexReady {
			t.Errorf("a complete index is built again: %+v", e.Index())
		}
		checkIndexed(t, e)
	})
}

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

// Keys are born and die between the moment at which a build reads them and its step.
func TestBuildBesideWriters(t *testing.T) {
	e := openTest(t, Options{})
	commitKeys(t, e, false, "stale", "reborn")
	asEarlierRelease(t, e)
	commitKeys(t, e, true, "stale", "reborn")
	commitKeys(t, e, false, "dies", "stays", "{x}dropped")
	c := e.cur.Load()
	check(t, e.do(func(*content) error { c.index.off = false; return nil }))
	c.index.built = make(chan struct{})
	ix := &indexer{e: e, c: c}
	ix.begin(nil)
	for ix.merge == nil || !ix.merge.Opened() {
		_, err := ix.advance()
		check(t, err)
	}
	commitKeys(t, e, true, "dies")
	commitKeys(t, e, false, "reborn", "born")
	slot := cluster.KeySlot([]byte("x"))
	check(t, e.DropSlots(cluster.Slots(slot, slot)))
	ix.run()
	checkIndexed(t, e)
}

// A build leaves the rest of a full disk to the writers, and goes on when there is space.
func TestBuildWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		o := Options{MinFree: 100 << 20}
		o.Hooks.Free = func() (int64, error) { return free.Load(), nil }
		free.Store(2 * o.MinFree)
		e := openTest(t, o)
		leaveStale(t, e)
		e = restarted(t, e, false)
		time.Sleep(3 * indexRetry)
		commitKeys(t, e, false, "still written")
		if got := e.Index(); got.State != storage.IndexBuilding || got.Done != 0 {
			t.Errorf("on a full disk the index is %+v", got)
		}
		free.Store(1 << 40)
		checkIndexed(t, e)
	})
}

// A key that the index has lost, or has in error, is found by a count: at Open, or at the end of a
// build that was under way.
func TestDamagedIndexIsBuiltAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		o := beforePowerLoss(t)
		o.Hooks.Step = g.hook
		e := openTest(t, o)
		leaveStale(t, e)
		e = restarted(t, e, false)
		g.pass(1)
		for _, fix := range []indexmerge.Fix{
			{Key: layout.IndexKey([]byte("a10"))}, {Key: layout.IndexKey([]byte("k1"))},
			{Key: layout.IndexKey([]byte("never written")), Lives: true},
		} {
			check(t, e.do(func(c *content) error {
				b := c.begin()
				defer b.discard()
				return errors.Join(b.setIndexed(fix.Key, fix.Lives), b.commitBase(c.base.LSN))
			}))
			e = restarted(t, e, false)
			g.pass(100)
			checkIndexed(t, e)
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

// However uneven the slots are, a build reads each key about once.
func TestMergeReadsEachKeyOnce(t *testing.T) {
	e := openTest(t, Options{})
	asEarlierRelease(t, e)
	keys := numbered("%0100d{large}", 0, 3000)
	for tenant := range 300 {
		keys = append(keys, numbered(fmt.Sprintf("{small%d}%%d", tenant), 0, 10)...)
	}
	setAll(t, e, keys, "")
	c := e.cur.Load()
	r, read := slotReader{c: c, txn: c.read(latest)}, 0
	defer r.close()
	source := func(slot cluster.Slot, from []byte, f func([]byte) bool) error {
		return r.read(slot, from, func(key []byte) bool { read++; return f(key) })
	}
	m := indexmerge.New(layout.IndexKey(nil), c.filledSlots())
	for !m.Opened() {
		check(t, m.Open(source))
	}
	var got []string
	for s := (indexmerge.Step{}); !bytes.Equal(s.Cursor, layout.IndexEnd); {
		var err error
		s, err = m.Next(r.txn, source, func(_, _ []byte) error { return nil })
		check(t, err)
		for _, fix := range s.Fixes {
			got = append(got, string(fix.Key[1:]))
		}
	}
	if slices.Sort(keys); !slices.Equal(got, keys) || read > len(keys)*101/100 {
		t.Errorf("got %d of %d keys, after reading %d", len(got), len(keys), read)
	}
}
