//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/record"
)

var voidedCodec = codec[layout.Voided]{
	fault:   storage.ErrDamaged,
	decode:  layout.DecodeVoided,
	encode:  layout.Voided.Encode,
	samples: []layout.Voided{{}, {0: 1, 255: math.MaxUint64}},
}

func FuzzLeftovers(f *testing.F) { voidedCodec.fuzz(f) }

// leaving is an engine with entries in one slot, whose shard is to be dropped.
type leaving struct {
	*Engine
	t     *testing.T
	lsn   cluster.LSN
	slot  cluster.Slot
	steps atomic.Int64 // how many more steps may remove leftovers
}

func newLeaving(t *testing.T, o Options, entries, size int) *leaving {
	l := &leaving{t: t, slot: cluster.KeySlot([]byte("x"))}
	o.Hooks.Step = func(step string) error {
		if step == "leftovers: remove" && l.steps.Add(-1) < 0 {
			return errors.New("not now")
		}
		return nil
	}
	l.Engine = openAt(t, o)
	t.Cleanup(func() { l.Close() })
	for i := range entries {
		l.write(l.entry(i, size))
	}
	check(t, l.Flush(t.Context()))
	return l
}

func (l *leaving) entry(i, size int) record.Record {
	key := fmt.Appendf(nil, "{x}%07d", i)
	return record.Record{Slot: l.slot, Key: key, Value: bytes.Repeat([]byte{1}, size),
		Evictable: true}
}

func (l *leaving) mark() record.Record {
	return record.NewMark(l.slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2})
}

func (l *leaving) write(r record.Record) {
	l.t.Helper()
	l.lsn++
	check(l.t, applyEntry(l.Engine, l.lsn, []record.Record{r}))
}

// crash goes on with what a process that dies now leaves behind.
func (l *leaving) crash() {
	l.t.Helper()
	o := l.o
	o.Dir = copyOf(l.t, o.Dir)
	check(l.t, l.Close())
	e, err := openCheap(l.t.Context(), o)
	check(l.t, err)
	l.Engine = e
}

// has checks the number of entries, in each way in which they can be found.
func (l *leaving) has(want int) {
	l.t.Helper()
	check(l.t, l.Flush(l.t.Context()))
	for _, reverse := range []bool{false, true} {
		page, _, err := l.Select(l.slot, storage.Query{Reverse: reverse, Limit: 99, Bytes: 1 << 30})
		if err != nil || len(page) != want || l.Count(l.slot) != want {
			l.t.Fatalf("%d entries (%v), %d counted, want %d",
				len(page), err, l.Count(l.slot), want)
		}
	}
	var mask storage.SlotMask
	mask[l.slot.Shard()] = math.MaxUint64
	if victims, err := l.Victims(&mask, 1<<30); err != nil || len(victims) != want {
		l.t.Fatalf("%d victims (%v), want %d", len(victims), err, want)
	}
	n, err := l.Tally(storage.TallyQuery{
		Range: storage.PrefixRange([]byte("{x}")), Shard: l.slot.Shard(),
		Mask: math.MaxUint64, Limit: 99,
	})
	if err != nil || n.Count != want {
		l.t.Fatalf("a tally of %d (%v), want %d", n.Count, err, want)
	}
	c, err := l.Capture(l.slot.Shard(), storage.CaptureRequest{})
	check(l.t, err)
	defer c.Close()
	if b, err := c.Next(); err != nil || b.Entries != want+int(l.Stats().Hidden) {
		l.t.Fatalf("%d records captured (%v) of %+v", b.Entries, err, l.Stats())
	}
	recounted(l.t, l.Engine)
}

// stored counts the keys in the database, leftovers included.
func (l *leaving) stored() (n int) {
	txn := l.cur.Load().read(latest)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: layout.ShardPrefix(l.slot.Shard())})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		n++
	}
	return n
}

// The process dies right after the drop, and again when a part of the keys is gone. The shard comes
// back before the rest is.
func TestScenario61AcrossCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entries = 3 * removeStep
		l := newLeaving(t, beforePowerLoss(t), entries, 10)
		l.write(l.mark())
		l.has(0)
		l.crash()
		l.has(0)
		if s, err := l.Signs(l.slot.Shard()); err != nil || s.Mark.LSN != l.lsn {
			t.Fatalf("signs %v (%v), want a mark at %d", s, err, l.lsn)
		}
		l.steps.Store(1)
		time.Sleep(time.Second)
		if n := l.stored(); n >= entries || n < removeStep {
			t.Fatalf("%d of %d keys are left after one step", n, entries)
		}
		l.write(record.NewClear(l.slot.Shard()))
		l.write(l.entry(entries-1, 20))
		l.has(1)
		l.crash()
		time.Sleep(time.Second) // the first step fails
		l.has(1)
		l.steps.Store(100)
		time.Sleep(removeRetry)
		if n, steps := l.stored(), 100-l.steps.Load(); n != 1 || steps > 10 {
			t.Fatalf("%d keys are left after %d steps", n, steps)
		}
		l.crash()
		l.has(1)
	})
}

// Conditions see a drop at once, readers when it is committed. One that fails changes nothing.
func TestPendingDrop(t *testing.T) {
	var fails atomic.Bool
	o := beforePowerLoss(t)
	o.Hooks.Commit = func() error {
		if fails.Swap(false) {
			return storage.ErrDisk
		}
		return nil
	}
	l := newLeaving(t, o, 3, 10)
	check(t, l.do(func(*content) error { // nothing is committed meanwhile
		l.write(l.entry(0, 20))
		l.write(l.mark())
		l.Lock(l.slot.Shard())
		defer l.Unlock(l.slot.Shard())
		for i := range 3 {
			key := l.entry(i, 0).Key
			l.Sight(l.slot, key)
			_, current := l.Current(l.slot, key)
			if _, read, err := l.Get(l.slot, key, nil); current || !read {
				t.Errorf("%s: current %v, read %v (%v)", key, current, read, err)
			}
		}
		l.lsn++
		return l.Apply(l.lsn, []record.Record{l.entry(0, 30), l.entry(1, 30)})
	}))
	check(t, l.Flush(t.Context()))
	l.write(l.entry(2, 30))
	l.has(3)

	fails.Store(true)
	l.write(l.mark())
	if err := l.Flush(t.Context()); !errors.Is(err, storage.ErrDisk) {
		t.Fatalf("a drop that was not committed: %v", err)
	}
	l.crash()
	l.has(3)
}

// Writing a long value again gives it a new version. That must not bring a dropped one back.
func TestDroppedValuesAreNotRenewed(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 3, 2*layout.ValueThreshold)
	c := l.cur.Load()
	read := func() []*badger.Entry { return liveLong(t, l.Engine) }
	check(t, l.do(func(*content) error { c.watchWrites(); return nil }))
	found := read()
	l.write(l.mark())
	l.has(0)
	check(t, l.do(func(*content) error { return c.renewSome(found, latest) }))
	l.has(0)
	if left := read(); len(found) != 3 || len(left) != 0 {
		t.Fatalf("%d of %d long values still keep their value log", len(left), len(found))
	}
	// Nor is it a hole after a loss of power, if its value log has been removed.
	o := afterPowerLoss(l.o, copyOf(t, l.o.Dir))
	check(t, os.Truncate(vlog.Path(filepath.Join(o.Dir, filepath.Base(c.dir)), 1),
		guard.LogHeader))
	if got := openTest(t, o).Base(); got.LSN != l.lsn || len(got.History.Reigns) == 0 {
		t.Fatalf("the base is %+v after a loss of power", got)
	}
}

func wantFormat(t *testing.T, e *Engine, want byte) {
	t.Helper()
	txn := e.cur.Load().read(latest)
	defer txn.Discard()
	check(t, e.cur.Load().getOwn(txn, layout.ContentKey, func(v []byte) error {
		if v[0] != want {
			return fmt.Errorf("format %d, want %d", v[0], want)
		}
		return nil
	}))
}

// However a sign comes, earlier releases refuse the database from then on.
func TestSignsRaiseTheFormat(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 1, 10)
	wantFormat(t, l.Engine, layout.MetaFormat)
	l.write(record.NewNote(l.slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2}))
	l.has(1)
	wantFormat(t, l.Engine, markerFormat)

	e := openTest(t, Options{MinFree: -1})
	st, err := e.Stage(fullPlan(l.Base().History))
	check(t, err)
	for s := range cluster.AllSlots().Shards() {
		stageShard(t, st, l.Engine, s, storage.StageFull, storage.CaptureRequest{})
	}
	check(t, st.Install(l.lsn))
	wantFormat(t, e, markerFormat)
}

func TestStagedDropSurvivesACrash(t *testing.T) {
	for _, at := range []string{"install: decided", "install: conclude"} {
		l := newLeaving(t, beforePowerLoss(t), 3, 10)
		st, err := l.Stage(storage.StagePlan{History: l.Base().History})
		check(t, err)
		check(t, st.ApplyLog(l.lsn+1, []record.Record{l.mark()}))
		l.o.Hooks.Step = func(step string) error {
			if step == at {
				return storage.ErrDisk
			}
			return nil
		}
		if err := st.Install(l.lsn + 1); err == nil {
			t.Fatalf("no crash at %q", at)
		}
		wantFormat(t, l.Engine, markerFormat)
		l.o.Hooks.Step = nil
		l.crash()
		l.has(0)
	}
}

// The first two bytes of a key of the index look like a slot. A recovery must not take such a key
// for a leftover of that slot's shard.
func TestIndexKeysAreNoLeftovers(t *testing.T) {
	l := newLeaving(t, beforePowerLoss(t), 1, 10)
	kept := l.entry(0, 10)
	shard := layout.SlotOf(layout.IndexKey(kept.Key)).Shard()
	for i := 0; ; i++ {
		if key := fmt.Append(nil, i); cluster.KeySlot(key).Shard() == shard {
			l.write(record.Record{Slot: cluster.KeySlot(key), Key: key})
			break
		}
	}
	check(t, l.Flush(t.Context()))
	l.write(record.NewMark(shard, cluster.GroupID{1}, cluster.GroupID{2}))
	check(t, l.Flush(t.Context()))
	check(t, l.secure(l.cur.Load()))
	safe := l.cur.Load().journal.Load().End()
	l.write(record.Record{Slot: kept.Slot, Key: kept.Key, Tombstone: true})
	check(t, l.Flush(t.Context()))
	o := afterPowerLoss(l.o, copyOf(t, l.o.Dir))
	check(t, os.Truncate(files(t, o.Dir, "*.journal")[0], safe.Offset))
	e := openTest(t, o)
	if got := indexed(t, e, storage.PrefixRange(kept.Key), false, -1); len(got) != 1 {
		t.Errorf("the deletion was undone, and the index has %q", got)
	}
}
