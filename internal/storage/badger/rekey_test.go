//go:build heavy

package badger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// toRekey is a closed store that has key from, and options that give it the next one.
type toRekey struct {
	script
	o    Options
	from byte
	id   cluster.StoreID
}

const rekeyAt = 40 // its last LSN

func newToRekey(t *testing.T, o Options, from byte) toRekey {
	o.Hooks.Badger = tinySizes
	r := toRekey{script: script{seed: 7, keys: 30, long: true}, o: o, from: from}
	o.Keys, r.o.Keys = keysOf(from), keysOf(from+1, from)
	e := openTest(t, o)
	r.fill(t, e, stepsHistory(t, 1), rekeyAt)
	r.id = e.StoreID()
	check(t, e.Close())
	return r
}

// isWhole opens a directory with the options of r and these keys, checks it, and closes it.
func (r toRekey) isWhole(t *testing.T, dir string, keys ...byte) {
	t.Helper()
	o := r.o
	o.Dir, o.Keys, o.Hooks.Step, o.Hooks.FS = dir, keysOf(keys...), nil, nil
	e := openTest(t, o)
	checkState(t, e, r.at(rekeyAt), r.keys)
	if e.StoreID() != r.id || e.Damage() != nil || e.Base().LSN != rekeyAt {
		t.Errorf("store %v at %d, want %v; damage: %v", e.StoreID(), e.Base().LSN, r.id, e.Damage())
	}
	if left := leftovers(t, e.dir); len(left) > 0 || e.dir.Meta.Base != "" {
		t.Errorf("left over: %v, and META names %q", left, e.dir.Meta.Base)
	}
	check(t, e.Close())
}

// hasEitherKey checks that the key before opens a directory, or else the one after.
func (r toRekey) hasEitherKey(t *testing.T, dir string) (switched bool) {
	t.Helper()
	if switched = datadir.KeyID(dir) != keysOf(r.from).Wanted().ID(); switched {
		r.isWhole(t, dir, r.from+1)
	} else {
		r.isWhole(t, dir, r.from)
	}
	return switched
}

func TestRekeyKeepsEverything(t *testing.T) {
	t.Parallel()
	o, s := beforePowerLoss(t), script{seed: 1, keys: 100, long: true}
	point := storage.CommitPoint{Group: cluster.GroupID{1}, Epoch: 1, LSN: 50}
	plain := bytes.Repeat([]byte{60}, 10) // the values of entry 60 have it
	o.Hooks.Badger = tinySizes
	e := openAt(t, o)
	s.fill(t, e, stepsHistory(t, 1), 60)
	e.SetCommitPoint(point)
	if filesWith(t, o.Dir, plain) == "" {
		t.Fatal("the search finds nothing without a key")
	}
	for i, killed := range []bool{false, true, false} {
		facts, key := describe(t, e), byte(i+1)
		tail, _ := tailOf(t, e, 0)
		if killed {
			o.Dir = copyOf(t, o.Dir)
		}
		check(t, e.Close())
		o.Keys = keysOf(key, 9, key-1)
		e = openTest(t, o)
		if got := describe(t, e); !bytes.Equal(got, facts) {
			t.Fatalf("key %d: the store has\n%s\nand had\n%s", key, got, facts)
		}
		if got, _ := tailOf(t, e, 0); len(tail) < 60 || !reflect.DeepEqual(got, tail) {
			t.Errorf("key %d: the tail has %d records, and had %d", key, len(got), len(tail))
		}
		if e.CommitPoint() != point || !e.cur.Load().index.ready() {
			t.Errorf("key %d: commit point %v, or no index", key, e.CommitPoint())
		}
		if found := filesWith(t, o.Dir, plain); found != "" {
			t.Errorf("key %d: a value is in%s", key, found)
		}
		for range 10 {
			check(t, s.apply(e, e.Base().LSN+1))
			check(t, e.Flush(t.Context()))
		}
		s.model().check(t, e)
		recounted(t, e)
	}
	check(t, e.Close())
	o.Keys = keysOf(2, 1)
	refused(t, o, storage.ErrKey)
}

// A process that dies at any step leaves all its data, under the old key or the new.
func TestCrashAtEachStepOfARekey(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for from := range byte(2) {
		r := newToRekey(t, beforePowerLoss(t), from)
		var dirs []string
		o, opening := r.o, true
		crash := func() {
			if opening {
				dirs = append(dirs, copyOf(t, o.Dir))
			}
		}
		o.Hooks.Step = func(string) error { crash(); return nil }
		o.Hooks.FS = renaming{after: crash}
		e := openTest(t, o)
		opening = false
		check(t, e.Close())
		var switched []bool
		for _, dir := range dirs {
			r.isWhole(t, copyOf(t, dir), from+1, from)
			switched = append(switched, r.hasEitherKey(t, dir))
		}
		if i := slices.Index(switched, true); i < 4 || len(dirs)-i < 3 ||
			slices.Contains(switched[i:], false) {
			t.Errorf("from key %d, the steps had the new key: %v", from, switched)
		}
	}
}

// renaming is a disk that tells of each rename.
type renaming struct {
	unflushed
	after func()
}

func (d renaming) Rename(from, to string) error {
	defer d.after()
	return d.unflushed.Rename(from, to)
}

func TestPowerLostInARekey(t *testing.T) {
	testkit.Slow(t)
	syncModes(t, func(t *testing.T, mode SyncMode) {
		m := newMachine(t, mode)
		m.over.Store(true)
		r := newToRekey(t, m.o, byte(mode)/2)
		m.o, m.every = r.o, testkit.BySize[int64](4, 6, 1)
		m.over.Store(false)
		e := m.open()
		m.cut(theEnd)
		m.over.Store(true)
		check(t, e.Close())
		m.comeBack(func(t testing.TB, e *Engine) {
			checkState(t, e, r.at(rekeyAt), r.keys)
			floor, _ := e.TailFloor() // it rises unless the safe position was whole
			if mode == SyncAlways && e.StoreID() != r.id || e.dir.Left.Journaled && floor != 0 {
				t.Errorf("store %v with a tail from %d, want %v", e.StoreID(), floor, r.id)
			}
		})
	})
}

// One change of a file fails, before it is done or after.
func TestFaultAtEachChangeOfARekey(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := newToRekey(t, beforePowerLoss(t), 1)
	stride, outcomes := testkit.BySize(5, 7, 1), map[bool]int{}
	for i, late := range []bool{false, true} {
		for at, hit := 1+i%stride, true; hit && !t.Failed(); at += stride {
			d, o := &faulty{}, r.o
			o.Dir, o.Hooks.FS, o.Member, o.SetAside = copyOf(t, o.Dir), d, true, true
			var once sync.Once
			o.Hooks.Step = func(step string) error {
				if step == "rekey: step" {
					once.Do(func() { d.arm(at, late) })
				}
				return nil
			}
			e, err := openCheap(t.Context(), o)
			d.mu.Lock()
			hit, d.at = d.hit != "", 0
			t.Logf("late %v, %q: %v", late, d.hit, err)
			d.mu.Unlock()
			if err == nil {
				check(t, e.Close())
			}
			switched := r.hasEitherKey(t, o.Dir)
			if err != nil {
				outcomes[switched]++
			}
			check(t, os.RemoveAll(o.Dir))
		}
	}
	if outcomes[false] == 0 || outcomes[true] == 0 {
		t.Errorf("failures by whether the key had changed: %v", outcomes)
	}
}

// A copy that cannot be finished leaves the directory closed. So it keeps its identity through a
// restart of the machine, and an earlier release can have it back.
func TestRekeyThatIsGivenUp(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"cancelled": context.Canceled,
		"no space": storage.ErrDisk, "space runs out": storage.ErrDisk} {
		r := newToRekey(t, beforePowerLoss(t), 0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var free atomic.Int64
		if free.Store(1 << 30); name == "no space" {
			free.Store(1<<20 + 100)
		}
		o := r.o
		o.MinFree, o.Hooks.Free = 1<<20, func() (int64, error) { return free.Load(), nil }
		o.Hooks.Step = func(step string) error {
			if step == "rekey: copied" && name == "cancelled" {
				cancel()
			} else if step == "rekey: copied" && name == "space runs out" {
				free.Store(1 << 19)
			}
			return nil
		}
		if _, err := openCheap(ctx, o); !errors.Is(err, want) {
			t.Fatalf("%s: %v", name, err)
		}
		found, err := Inspect(t.Context(), o.Dir)
		if stores := files(t, o.Dir, "MANIFEST"); err != nil || !found.Closed || len(stores) != 1 {
			t.Errorf("%s: %+v with %v: %v", name, found, stores, err)
		}
		r.o = afterPowerLoss(r.o, o.Dir)
		r.isWhole(t, o.Dir, 0)
	}
}

// A value that cannot be read is not copied as an empty one. A member deals with it as always.
func TestRekeyOfADamagedStore(t *testing.T) {
	t.Parallel()
	o := beforePowerLoss(t)
	l := newLeaving(t, o, 3, 3000)
	check(t, l.Close())
	edit(t, files(t, o.Dir, "*.vlog")[0], func(b []byte) []byte { b[len(b)-100]++; return b })
	o.Keys, o.Hooks.QuickValues = keysOf(1), 1
	if _, err := openCheap(t.Context(), o); !errors.Is(err, storage.ErrDamaged) ||
		datadir.KeyID(o.Dir) != "" {
		t.Fatalf("a standalone node: %v", err)
	}
	o.Member, o.SetAside = true, true
	e := openTest(t, o)
	if e.Damage() == nil || e.Stats().Entries != 2 || len(Asides(o.Dir)) > 0 ||
		datadir.KeyID(o.Dir) == "" {
		t.Errorf("a member has %d entries and %v, after: %v", e.Stats().Entries, Asides(o.Dir),
			e.Damage())
	}
}

// The disk takes the copy, and changes it.
func TestRekeyVerifiesTheCopy(t *testing.T) {
	t.Parallel()
	r := newToRekey(t, beforePowerLoss(t), 0)
	o := r.o
	o.Member, o.SetAside = true, true
	o.Hooks.Step = func(step string) error {
		if step == "rekey: copied" {
			logs := files(t, o.Dir, "*.vlog")
			values := logs[len(logs)-2] // the last log of a build is empty
			edit(t, values, func(b []byte) []byte { b[len(b)/2]++; return b })
		}
		return nil
	}
	if _, err := openCheap(t.Context(), o); !errors.Is(err, storage.ErrDisk) ||
		errors.Is(err, storage.ErrDamaged) {
		t.Fatalf("Open: %v", err)
	}
	r.isWhole(t, o.Dir, 0)
}

// The keys of a shard that was given away do not come back, and are still removed.
func TestRekeyWithLeftovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaving(t, beforePowerLoss(t), 10, 10)
		l.write(l.entry(10, 3000))
		l.write(l.mark())
		l.write(record.NewClear(l.slot.Shard()))
		l.write(l.entry(3, 2000))
		l.has(1)
		check(t, l.Close())
		o := l.o
		o.Keys = keysOf(1)
		l.Engine = openTest(t, o)
		before := l.stored()
		l.has(1)
		l.steps.Store(1000)
		time.Sleep(2 * removeRetry)
		if l.has(1); before-l.stored() < 10 {
			t.Errorf("%d keys were stored, and %d are", before, l.stored())
		}
		checkIndexed(t, l.Engine)
	})
}

// Directories of earlier releases, also one in the middle of an install, take a key.
func TestRekeyOfGoldenDirectories(t *testing.T) {
	t.Parallel()
	for name := range goldenDirectories {
		b, err := os.ReadFile(filepath.Join(goldenDir, name+".tar.gz"))
		check(t, err)
		o := goldenOptions(unpack(t, b))
		o.Keys = keysOf(2, 1)
		e := openTest(t, o)
		golden(t, name+".txt", describe(t, e))
		checkIndexed(t, e)
		recounted(t, e)
	}
}

// A copy that takes several tables.
func TestRekeyOfManyTables(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: realSizes}
	e := openAt(t, o)
	lsn := bulk(t, e, 0, 4000)
	key := []byte(strings.Repeat("k", 60000))
	check(t, applyEntry(e, lsn+1, []record.Record{
		{Slot: cluster.KeySlot(key), Key: key, Value: make([]byte, 3<<20)},
	}))
	check(t, e.Flush(t.Context()))
	facts := fmt.Sprint(e.Stats().Entries, e.Stats().LiveBytes, e.Base())
	check(t, e.Close())
	o.Keys = keysOf(1)
	check(t, openTest(t, o).Close())
	e = openTest(t, o)
	got := fmt.Sprint(e.Stats().Entries, e.Stats().LiveBytes, e.Base())
	if tables := files(t, o.Dir, "*.sst"); got != facts || len(tables) < 2 {
		t.Errorf("%s in %d tables, want %s", got, len(tables), facts)
	}
}
