//go:build heavy

package badger

import (
	"errors"
	"flag"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

var crashes = flag.Int("crashes", testkit.BySize(12, 6, 450),
	"TestCrashesAtRandomMoments: how many crashes there are under each sync policy")

// A store is killed, or loses its power, at random moments: also while it recovers, compacts or
// becomes safe. It always opens as a prefix of its log, with all that was promised.
func TestCrashesAtRandomMoments(t *testing.T) {
	testkit.Slow(t)
	t.Parallel() // or TestCrashesAndDamageWithAKey, which is as long, would wait for this test
	for _, policy := range []Sync{{}, {SyncEvery, 100 * time.Millisecond}, {Mode: SyncAlways}} {
		t.Run(policy.Mode.String(), func(t *testing.T) {
			t.Parallel()
			seed := testseed.For(t)
			t.Log("seed", seed)
			synctest.Test(t, func(t *testing.T) {
				c := &crasher{t: t, policy: policy, r: rand.New(rand.NewPCG(seed, 0)),
					script: script{seed: seed, keys: 300, long: true}, top: t.TempDir()}
				c.settled = c.script.model()
				for range *crashes {
					c.liveAndCrash()
				}
				t.Logf("%d losses of power, %d compactions, LSN %d", c.boots, c.compactions,
					c.floor)
			})
		})
	}
}

// The same holds while the value logs are being cleaned. Some processes stop right after a log was
// removed.
func TestPowerLostWhileLogsAreCleaned(t *testing.T) {
	testkit.Slow(t)
	seed := testseed.For(t)
	synctest.Test(t, func(t *testing.T) {
		c := &crasher{t: t, r: rand.New(rand.NewPCG(seed, 0)), cleans: true,
			script: script{seed: seed, keys: 600, long: true}, top: t.TempDir()}
		c.settled = c.script.model()
		for c.boots < testkit.BySize(12, 12, 300) {
			c.liveAndCrash()
		}
		t.Logf("%d losses of power, %d logs removed, LSN %d", c.boots, c.dropped.Load(), c.floor)
		if c.dropped.Load() < int64(c.boots/3) {
			t.Error("too few logs were cleaned")
		}
	})
}

// crasher runs one process after the other, each on what the one before has left.
type crasher struct {
	t       *testing.T
	policy  Sync
	r       *rand.Rand
	script  script
	top     string
	cleans  bool // processes live long enough to clean value logs
	dropped atomic.Int64

	lives, boots, compactions int
	floor                     cluster.LSN     // the next process must have this
	id                        cluster.StoreID // and this, unless it is zero

	// settled is the state at floor. No crash takes that back, so a check goes on from a copy of
	// it, and need not replay the whole log.
	settled *model
}

func (c *crasher) dir() string { return filepath.Join(c.top, strconv.Itoa(c.lives)) }

func (c *crasher) liveAndCrash() {
	d := &pagedDisk{flushed: c.dir() + "-flushed", named: map[string]bool{},
		stopped: make(chan struct{}), resume: make(chan struct{})}
	d.adopt(c.t, c.dir())
	d.left.Store(1 + c.r.Int64N(testkit.BySize[int64](3, 3, 5)<<c.r.IntN(9)))
	if c.cleans {
		d.left.Store(1 + c.r.Int64N(400))
	}
	if c.lives == 0 {
		d.left.Add(100) // other tests are about the first Open
	}
	var acked, flushed atomic.Uint64
	var life sync.WaitGroup
	r, floor, id := rand.New(rand.NewPCG(c.r.Uint64(), 0)), c.floor, c.id
	o := c.options(d)
	var opened atomic.Pointer[Engine]
	life.Go(func() {
		e, err := Open(c.t.Context(), keyed(o))
		if err != nil {
			c.t.Errorf("life %d: %v", c.lives, err)
			d.left.Store(1)
			d.step()
			return
		}
		if e.Base().LSN < floor || !id.IsZero() && e.StoreID() != id || e.Damage() != nil {
			c.t.Errorf("the store %v is at %d, and was %v at %d; damage: %v",
				e.StoreID(), e.Base().LSN, id, floor, e.Damage())
		}
		if c.cleans && c.lives > 3 {
			e.AllowChecksums()
		}
		opened.Store(e)
		e.OnCommit(func(lsn cluster.LSN, _ error) { acked.Store(uint64(lsn)) })
		c.work(e, r, d, &flushed)
	})
	<-d.stopped
	synctest.Wait()
	killed, from := c.r.IntN(4) == 0, c.dir()
	next := filepath.Join(c.top, strconv.Itoa(c.lives+1))
	check(c.t, dircopy.Copy(from, next))
	promised := cluster.LSN(acked.Load())
	if e := opened.Load(); e != nil {
		id = e.StoreID()
	}
	if !killed {
		d.losePower(c.t, c.r, from, next)
	}
	if !killed && c.policy.Mode != SyncAlways {
		promised, id = cluster.LSN(flushed.Load()), cluster.StoreID{}
	}
	close(d.resume)
	if life.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
	check(c.t, errors.Join(os.RemoveAll(from), os.RemoveAll(d.flushed)))
	// What a killed process has left is flushed by the next one, and adopt counts it as flushed.
	c.lives, c.floor, c.id = c.lives+1, max(floor, promised), id
	if !killed {
		c.boots++
	}
}

func (c *crasher) options(d *pagedDisk) Options {
	boot := strconv.Itoa(c.boots)
	return Options{Dir: c.dir(), Node: "node", MinFree: -1, Sync: c.policy, Member: true,
		Cache:        cache.NewBudget(cacheSizes[[]string{"large", "tiny", "off"}[c.boots%3]]),
		JournalBytes: 1 << 20, Hooks: Hooks{
			FS: d, BootID: func() string {
				return boot
			}, FileID: func(string) string {
				return "f"
			},
			QuickKeys: int64(1 - c.lives%3/2), // most lives take the saved counts
			Step: func(step string) error {
				if step == "clean: dropped" && d.left.Load() > 0 && c.dropped.Add(1)%3 == 0 {
					d.left.Store(1)
				}
				d.step()
				return nil
			},
			Badger: func(o badger.Options) badger.Options {
				return smallSizes(o).WithMemTableSize(1 << 20).WithValueLogFileSize(1 << 20).
					WithNumLevelZeroTables(2)
			},
		}}
}

// work checks what a process has found, and writes until the crash.
func (c *crasher) work(e *Engine, r *rand.Rand, d *pagedDisk, flushed *atomic.Uint64) {
	t := c.t
	defer func() {
		c.compactions += e.cur.Load().monitor.Compactions()
		d.left.Store(min(1, d.left.Load()))
		d.step() // if a check has failed
		check(t, e.Close())
	}()
	if !e.cur.Load().index.ready() {
		t.Error("the key index is no longer trusted")
	}
	state := maps.Clone(c.settled.at(c.floor))
	(&model{script: c.script, lsn: c.floor, m: state}).check(t, e)
	recounted(t, e)
	if e.Base().LSN > 0 && len(e.Base().History.Reigns) == 0 {
		t.Error("the history is gone")
	}
	check(t, e.SetHistory(stepsHistory(t, 1)))
	var once sync.Once
	for lsn := e.Base().LSN; d.left.Load() > 0; {
		for range 1 + r.IntN(1<<r.IntN(7)) {
			lsn++
			check(t, c.script.apply(e, lsn))
		}
		if keysInTables(e) > crowdedTables {
			once.Do(func() { compactAll(t, e) })
		}
		switch n := r.IntN(40); {
		case n < 2:
			check(t, e.Purge(lsn, 0))
		case n < 4, c.cleans && n >= 30:
			time.Sleep(e.o.Sync.flushEvery() + time.Millisecond)
			flushed.Store(uint64(lsn))
		case n < 5:
			time.Sleep(safeAfter)
		default:
			time.Sleep(time.Duration(r.IntN(4000)) * time.Microsecond)
		}
	}
}

// crowdedTables is a number of keys that the tables reach only with many old versions of each.
const crowdedTables = 10_000

// keysInTables counts each version of a key.
func keysInTables(e *Engine) (n uint32) {
	for _, table := range e.cur.Load().db.Tables() {
		n += table.KeyCount
	}
	return n
}

// compactAll makes Badger discard the old versions that the engine no longer needs. The engine
// allows that only after some commits, and few processes of this test live until the next
// compaction. Without this the tables would grow, and each check would take longer than the last.
func compactAll(t *testing.T, e *Engine) {
	c := e.cur.Load()
	check(t, e.doOn(c, func() error {
		for range 3 { // as in letGoUpTo, but the newest state does not become safe
			c.letGo()
		}
		return nil
	}))
	check(t, <-c.monitor.Flatten(func() int64 { return maxShrinkStep }))
}

// pagedDisk is a disk that stops at some step. If it then loses its power, each page of a log is
// either as it was flushed, or as it is. Badger flushes its other files itself.
type pagedDisk struct {
	unflushed
	left            atomic.Int64 // steps
	stopped, resume chan struct{}
	stop            sync.Once

	// flushed is a directory with a copy of each file as it was last flushed. Copies in memory
	// would cost the race detector more time than the rest of the test.
	flushed string

	mu    sync.Mutex
	named map[string]bool // their directory was flushed
}

// flushedCopy returns where the copy of a file is kept.
func (d *pagedDisk) flushedCopy(path string) string {
	return filepath.Join(d.flushed, filepath.Base(filepath.Dir(path))+"-"+filepath.Base(path))
}

func (d *pagedDisk) step() {
	n := d.left.Add(-1)
	if n == 0 {
		d.stop.Do(func() { close(d.stopped) })
	}
	if n <= 0 {
		<-d.resume
	}
}

func (d *pagedDisk) logs(t *testing.T, dir string) (paths []string) {
	for _, pattern := range []string{"*.mem", "*.vlog", "*.journal", progress.SafeName,
		progress.CountsName} {
		list, err := filepath.Glob(filepath.Join(dir, "store-*", pattern))
		check(t, err)
		paths = append(paths, list...)
	}
	return paths
}

// adopt counts all files as flushed.
func (d *pagedDisk) adopt(t *testing.T, dir string) {
	check(t, os.Mkdir(d.flushed, 0o700))
	for _, path := range d.logs(t, dir) {
		d.named[path] = true
		check(t, d.keep(path))
	}
}

func (d *pagedDisk) Sync(path string) error {
	d.step()
	return d.keep(path)
}

func (d *pagedDisk) keep(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, err := os.ReadDir(path)
	if err != nil {
		return overwrite(d.flushedCopy(path), path)
	}
	for _, f := range list {
		d.named[filepath.Join(path, f.Name())] = true
	}
	return nil
}

// overwrite gives the file to the content of the file from. It does not empty the file first,
// because ext4 would then write it to the disk when it is closed.
func overwrite(to, from string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	n, err := io.Copy(dst, src)
	return errors.Join(err, dst.Truncate(n), dst.Close())
}

func (d *pagedDisk) OpenFile(path string, flag int) (disk.File, error) {
	f, err := d.unflushed.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	if flag&os.O_EXCL != 0 { // the name may have been that of another file
		d.mu.Lock()
		defer d.mu.Unlock()
		d.named[path] = false
		if err := os.RemoveAll(d.flushedCopy(path)); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return pagedFile{f, d, path}, nil
}

type pagedFile struct {
	disk.File
	d    *pagedDisk
	path string
}

func (f pagedFile) Sync() error { return f.d.Sync(f.path) }

func (f pagedFile) WriteAt(b []byte, at int64) (int, error) {
	f.d.step()
	return f.File.WriteAt(b, at)
}

// losePower takes from a copy of a directory some of what was not flushed.
func (d *pagedDisk) losePower(t *testing.T, r *rand.Rand, from, to string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, path := range d.logs(t, from) {
		copied := to + strings.TrimPrefix(path, from)
		if !d.named[path] && r.IntN(4) == 0 {
			check(t, os.Remove(copied))
			continue
		}
		share := []float64{0, 0.02, 0.5, 1}[r.IntN(4)]
		revertPages(t, copied, d.flushedCopy(path), func() bool { return r.Float64() < share })
	}
}

// revertPages gives each lost page of a file the content that it has in the file old. A page that
// old lacks becomes zeros.
func revertPages(t *testing.T, path, old string, isLost func() bool) {
	src, err := os.OpenFile(old, os.O_RDONLY|os.O_CREATE, 0o600) // empty if it was never flushed
	check(t, err)
	defer src.Close()
	dst, err := os.OpenFile(path, os.O_WRONLY, 0)
	check(t, err)
	defer dst.Close()
	info, err := dst.Stat()
	check(t, err)
	const pageSize = 4096
	buf := make([]byte, pageSize)
	for at := int64(0); at < info.Size(); at += pageSize {
		if !isLost() {
			continue
		}
		page := buf[:min(pageSize, info.Size()-at)]
		n, err := src.ReadAt(page, at)
		if !errors.Is(err, io.EOF) {
			check(t, err)
		}
		clear(page[n:])
		_, err = dst.WriteAt(page, at)
		check(t, err)
	}
}
