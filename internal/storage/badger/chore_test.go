//go:build heavy

package badger

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/record"
)

// slowFlushes is a disk on which each flush takes some time.
type slowFlushes struct {
	unflushed
	takes atomic.Int64
}

func (d *slowFlushes) Sync(string) error {
	time.Sleep(time.Duration(d.takes.Load()))
	return nil
}

func (d *slowFlushes) OpenFile(path string, flag int) (disk.File, error) {
	f, err := d.unflushed.OpenFile(path, flag)
	return slowFile{f, d}, err
}

type slowFile struct {
	disk.File
	disk *slowFlushes
}

func (f slowFile) Sync() error { return f.disk.Sync("") }

// A replica that stood still at each safe position would leave the in-sync set again and again.
func TestCommitsWaitOnlyForAFlushThatIsOverdue(t *testing.T) {
	for takes, want := range map[time.Duration]bool{overdueAfter: false, 4 * overdueAfter: true} {
		synctest.Test(t, func(t *testing.T) {
			d, o := new(slowFlushes), Options{Dir: t.TempDir(), MinFree: -1}
			o.Hooks.FS = d
			e, lsn := openAt(t, o), cluster.LSN(0)
			defer e.Close()
			put(t, e, &lsn, "k", 10)
			time.Sleep(2 * journalFlushEvery)
			d.takes.Store(int64(takes))
			var longest time.Duration
			for began := time.Now(); time.Since(began) < 3*safeAfter; time.Sleep(time.Second / 3) {
				asked := time.Now()
				put(t, e, &lsn, "k", 10)
				longest = max(longest, time.Since(asked))
			}
			if d.takes.Store(0); (longest > 0) != want {
				t.Errorf("with flushes of %v, a commit has waited for %v", takes, longest)
			}
		})
	}
}

// In a starved process, the database is always late. Commits wait for it only when the scheduling
// delay no longer explains that. They wait for a flush of the journal as soon as ever.
func TestStarvedCommitsWaitOnlyForWhatHangs(t *testing.T) {
	const delay = 500 * time.Millisecond
	limit := sched.Stretch(0, delay)
	for late, want := range map[string]cluster.LSN{"store": 2, "flush": 1} {
		synctest.Test(t, func(t *testing.T) {
			var storeTakes atomic.Int64
			d, o := new(slowFlushes), Options{Dir: t.TempDir(), MinFree: -1}
			o.Hooks.FS, o.Delay = d, func() time.Duration { return delay }
			o.Hooks.Step = func(step string) error {
				if step == "store" {
					time.Sleep(time.Duration(storeTakes.Load()))
				}
				return nil
			}
			e := openAt(t, o)
			defer e.Close()
			takes := map[string]*atomic.Int64{"store": &storeTakes, "flush": &d.takes}[late]
			takes.Store(int64(3 * limit))
			defer takes.Store(0)
			for lsn := cluster.LSN(1); lsn <= 3; lsn++ {
				check(t, applyEntry(e, lsn, []record.Record{valueAt("k", lsn)}))
				time.Sleep(limit * 3 / 4)
			}
			if lsn := e.Base().LSN; lsn != want {
				t.Errorf("the %s is late, and %d writes are committed, not %d", late, lsn, want)
			}
		})
	}
}
