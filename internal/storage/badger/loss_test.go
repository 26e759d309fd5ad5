//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// killedStore is what a killed process has left: a table, a write-ahead log and two value logs.
type killedStore struct {
	script
	dir string
	id  cluster.StoreID
}

const killedAt = 60 // the last LSN of a killedStore

func newKilledStore(t *testing.T) killedStore {
	k := killedStore{script: script{seed: 5, keys: 40, long: true}, dir: t.TempDir()}
	o := k.options(t.TempDir())
	e := openTest(t, o)
	k.fill(t, e, stepsHistory(t, 1), killedAt/2)
	check(t, e.Close())
	e = openTest(t, o)
	for lsn := cluster.LSN(killedAt/2 + 1); lsn <= killedAt; lsn++ {
		check(t, k.apply(e, lsn))
		check(t, e.Flush(t.Context()))
	}
	k.id = e.StoreID()
	check(t, dircopy.Copy(o.Dir, k.dir))
	return k
}

func (killedStore) options(dir string) Options {
	return Options{Dir: dir, Node: "node", Cluster: "orders", MinFree: -1,
		Hooks: Hooks{BootID: func() string { return "same" }}}
}

// copied returns the options of a copy that stands for the store.
func (k killedStore) copied(t *testing.T) Options {
	o := k.options(t.TempDir())
	check(t, dircopy.Copy(k.dir, o.Dir))
	return o
}

// Whatever happens to one file, a store either has all that it had, or has another identity. And
// what it offers as a prefix of its history is one.
func TestDamageInAnyFile(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	seed := testseed.For(t)
	t.Log("seed", seed)
	rnd, k := rand.New(rand.NewPCG(seed, 0)), newKilledStore(t)
	paths, err := testkit.FilesIn(k.dir)
	check(t, err)
	noticed := 0
	for range testkit.BySize(1, 1, 20) {
		for i, path := range paths {
			for w, way := range testkit.DamageWays() {
				if testkit.BySize(false, true, false) && (i+w)%3 != 0 {
					continue
				}
				o := k.copied(t)
				o.Member, o.SetAside = true, true
				done, err := testkit.DamageFile(rnd, strings.Replace(path, k.dir, o.Dir, 1), way)
				check(t, err)
				t.Run(fmt.Sprint(filepath.Base(path), " ", way), func(t *testing.T) {
					t.Log(done)
					if k.checkDamaged(t, openTest(t, o)) {
						noticed++
					}
				})
				check(t, os.RemoveAll(o.Dir))
			}
		}
	}
	if noticed < 3 {
		t.Errorf("only %d damages were noticed", noticed)
	}
}

func (k killedStore) checkDamaged(t *testing.T, e *Engine) (noticed bool) {
	switch b := e.Base(); {
	case e.StoreID() == k.id:
		checkState(t, e, k.at(killedAt), k.keys)
	case len(b.History.Reigns) > 0:
		checkState(t, e, k.at(b.LSN), k.keys)
	}
	if e.Damage() != nil && (e.StoreID() == k.id || !errors.Is(e.Damage(), storage.ErrDamaged)) {
		t.Errorf("the store is %v and was %v, after: %v", e.StoreID(), k.id, e.Damage())
	}
	return e.Damage() != nil
}

// A standalone node has no other copy. It refuses to go on without acknowledged writes, however
// often it is asked, until its operator agrees.
func TestStandaloneStoreThatLostItsEnd(t *testing.T) {
	k := newKilledStore(t)
	o := k.copied(t)
	check(t, os.Truncate(files(t, o.Dir, "*.journal")[1], 2000))
	note := files(t, o.Dir, progress.FileName)[0]
	for range 2 {
		_, err := openCheap(t.Context(), o)
		if !errors.Is(err, storage.ErrDamaged) || !strings.Contains(err.Error(), "remove "+note) {
			t.Fatalf("open: %v", err)
		}
	}
	check(t, os.Remove(note))
	e := openTest(t, o)
	if lsn := e.Base().LSN; lsn < killedAt/2 || lsn >= killedAt {
		t.Fatalf("the store ends at %d", lsn)
	}
	k.model().check(t, e)
}

// One bit makes META name another node, or another format. Neither is a mistake of the operator.
func TestFlippedBitInMeta(t *testing.T) {
	testkit.Slow(t)
	k := newKilledStore(t)
	flips := map[string]string{`"node"`: `"nod%"`, `"Format": 6`: `"Format": 2`}
	if id := keyed(Options{}).Keys.Wanted().ID(); id != "" {
		flips = map[string]string{id: string(id[0]^1) + id[1:], `"Key"`: `"Kex"`,
			`"Format": 8`: `"Format": 9`}
	}
	for from, to := range flips {
		o := k.copied(t)
		edit(t, filepath.Join(o.Dir, datadir.MetaFile), func(b []byte) []byte {
			return bytes.Replace(b, []byte(from), []byte(to), 1)
		})
		refused(t, o, storage.ErrDamaged, "checksum")
	}
}

// A store that cannot be opened stays complete in a folder, and an empty one begins.
func TestDamagedStoreIsSetAside(t *testing.T) {
	testkit.Slow(t)
	k := newKilledStore(t)
	o := k.copied(t)
	o.Member, o.SetAside = true, true
	check(t, os.Truncate(files(t, o.Dir, "*.sst")[0], 100))
	before := sums(t, o.Dir)
	e := openTest(t, o)
	asides := Asides(o.Dir)
	if len(asides) != 1 || e.Base().LSN != 0 || e.StoreID() == k.id {
		t.Fatalf("asides %v, and the store %v ends at %d", asides, e.StoreID(), e.Base().LSN)
	}
	if err := e.Damage(); !strings.HasSuffix(fmt.Sprint(err), "moved to "+asides[0]) {
		t.Errorf("the damage is: %v", err)
	}
	after := sums(t, asides[0])
	for path, sum := range before {
		if after[strings.Replace(path, o.Dir, asides[0], 1)] != sum {
			t.Errorf("%s is not in the folder as it was", path)
		}
	}
	check(t, e.Close())
	if e = openTest(t, o); e.Damage() != nil || len(Asides(o.Dir)) != 1 {
		t.Errorf("the next Open finds %v, and leaves %v", e.Damage(), Asides(o.Dir))
	}
}

// The commit point survives the death of the process, also if no commit has followed it.
func TestCommitPointIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := killedStore{}.options(t.TempDir())
		want := storage.CommitPoint{Group: cluster.NewGroupID(), Epoch: 2, LSN: 7}
		openTest(t, o).SetCommitPoint(want)
		time.Sleep(2 * progress.PointDelay)
		died := t.TempDir()
		check(t, dircopy.Copy(o.Dir, died))
		o.Dir = died
		if got := openTest(t, o).CommitPoint(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// flushedProgress tells what the file held at each flush.
type flushedProgress struct {
	disk.File
	flushes chan progress.Position
}

func (f flushedProgress) Sync() error {
	b := make([]byte, progress.Size)
	_, err := f.ReadAt(b, 0)
	f.flushes <- progress.Decode(b)
	return err
}

// With SyncAlways a loss of power leaves a recent note, and many commits share its flush.
func TestProgressIsFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := killedStore{}.options(t.TempDir())
		o.Sync.Mode = SyncAlways
		e := openTest(t, o)
		time.Sleep(time.Second)
		synctest.Wait()
		c, flushes := e.cur.Load(), make(chan progress.Position, 100)
		c.progress.File = flushedProgress{c.progress.File, flushes}
		script{seed: 1, keys: 10}.fill(t, e, stepsHistory(t, 1), 20)
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(flushes); n == 0 || n > 2 || (<-flushes).Reached.LSN != 20 {
			t.Errorf("%d flushes; want one or two, with the last run", n)
		}
	})
}

// The bubble fails if a goroutine of Badger stays behind.
func TestWrongHeaderLeavesNoGoroutine(t *testing.T) {
	k := newKilledStore(t)
	for pattern, at := range map[string]int{"*.mem": 7, "*.vlog": 0, "KEYREGISTRY": 20} {
		o := k.copied(t)
		f, err := os.OpenFile(files(t, o.Dir, pattern)[0], os.O_WRONLY, 0)
		check(t, err)
		_, err = f.WriteAt([]byte{2}, int64(at))
		check(t, errors.Join(err, f.Close()))
		synctest.Test(t, func(t *testing.T) {
			if _, err := openCheap(t.Context(), o); !errors.Is(err, storage.ErrDamaged) {
				t.Errorf("%s: %v", pattern, err)
			}
		})
	}
}
