//go:build heavy

package apitest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

const day = 24 * time.Hour

var erased = []byte("erase-me@example.com")

// A tombstone keeps its age through restarts, and on hosts that get it by a sync.
func TestTombstonesGoWithAge(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewHosts(t, 3)
		c.Settle()
		at := func(days time.Duration, want int64) {
			t.Helper()
			for i := range 3 {
				c.ShiftClock(i, days*day)
			}
			<-time.After(5 * time.Second)
			for i := range 3 {
				if got := c.Node(i).Status().Tombstones; int64(got) != want {
					t.Fatalf("on day %d, host %d: got %d tombstones, want %d", days, i, got, want)
				}
			}
		}
		erase := func(key []byte) {
			n := c.Node(c.Primary(key)) // a forwarded write would leave a receipt
			must(t, n.Set(t.Context(), key, nil))
			must(t, n.Delete(t.Context(), key))
		}
		erase(erased)
		at(10, 1)
		erase([]byte("later"))
		for i := range 3 {
			c.LoseDisk(i)
			c.Restart(i)
			c.Settle()
		}
		at(28, 2)
		c.Restart(0, 1, 2)
		c.Settle()
		at(31, 1)
		at(41, 0)
	})
}

// No backup needs to name a key that it does not delete, and none names one beyond TombstoneAge.
func TestBackupsForgetAnErasedKey(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		var shift atomic.Int64
		o := kv.Options{TombstoneBytes: fewTombstones}
		private.Of(&o).Node.Wall = func() time.Time {
			return time.Now().Add(time.Duration(shift.Load()))
		}
		n, err := kv.Open(t.Context(), o)
		must(t, err)
		defer n.Close()
		must(t, n.Set(t.Context(), erased, nil))
		_, first := backup(t, n, kv.Version{})
		must(t, n.Delete(t.Context(), erased))
		if full, _ := backup(t, n, kv.Version{}); bytes.Contains(full, erased) {
			t.Error("wrong: a full backup names the deleted key")
		}
		rnd := rand.New(rand.NewPCG(1, 1))
		churn(t, n, rnd)
		churn(t, n, rnd)
		if file, _ := backup(t, n, first); !isExact(t, file) || !bytes.Contains(file, erased) {
			t.Error("the deletion is lost, or the store still has it")
		}
		shift.Store(int64(30*day + time.Hour))
		<-time.After(time.Second)
		if _, err := n.Backup(t.Context(), io.Discard, first); !errors.Is(err, kv.ErrVersionGone) {
			t.Errorf("got %v, want ErrVersionGone", err)
		}
	})
}

// snapshotCounter counts the passes over a store.
type snapshotCounter struct {
	storage.Snapshotter
	count *atomic.Int64
}

func (e snapshotCounter) Snapshot(above cluster.LSN) (storage.Base, []storage.Capture, error) {
	e.count.Add(1)
	return e.Snapshotter.Snapshot(above)
}

// The store has many more keys than a filter of TombstoneBytes could tell apart.
func TestJobsBesideALargeStoreCostNoPassAndNoFullBackup(t *testing.T) {
	testkit.Slow(t)
	kvtest.Bubble(t, func(t *testing.T) {
		var passes atomic.Int64
		o := kv.Options{TombstoneBytes: 4 << 10}
		private.Of(&o).Engine = func(e storage.Engine) storage.Engine {
			return snapshotCounter{e.(storage.Snapshotter), &passes}
		}
		n, err := kv.Open(t.Context(), o)
		must(t, err)
		defer n.Close()
		fill(t, n, "order", 20_000, 1)
		_, first := backup(t, n, kv.Version{})
		for i := range 500 {
			job := fmt.Appendf(nil, "job/%080d", i)
			must(t, n.Set(t.Context(), job, nil))
			must(t, n.Delete(t.Context(), job))
			<-time.After(10 * time.Millisecond)
		}
		if got := passes.Load(); got != 1 {
			t.Errorf("got %d passes over the store, want that of the backup", got)
		}
		if file, _ := backup(t, n, first); !isExact(t, file) {
			t.Error("wrong: the store has dropped no tombstone")
		}
	})
}
