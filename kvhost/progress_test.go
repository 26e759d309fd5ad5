//go:build heavy

package kvhost_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/kvtable"
)

// These tests are about long work: it must not be taken for a fault, a short fault must not undo
// it, and the status must say how far it has got.

// awaitReport waits until the report of a node's cluster matches a pattern.
func awaitReport(t *testing.T, n *kv.Node, pattern string) {
	t.Helper()
	want, got := regexp.MustCompile(pattern), ""
	for began := time.Now(); !want.MatchString(got); time.Sleep(500 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("the report does not match %s: %s", pattern, got)
		}
		r, err := kvhttp.Survey(t.Context(), n)
		testkit.Must(t, err)
		got = fmt.Sprintf("%s %+v", r.BackupText, r.Notices)
	}
}

// busyEngine has a disk that finishes other work, whether or not it commits.
type busyEngine struct {
	*badger.Reopener
	busy  *atomic.Bool
	steps atomic.Uint64
}

func (e *busyEngine) Steps() uint64 {
	if e.busy.Load() {
		e.steps.Add(1)
	}
	return e.Reopener.Steps() + e.steps.Load()
}

func TestBusyDiskDoesNotHang(t *testing.T) {
	testkit.Slow(t)
	var busy atomic.Bool
	adjust := func(_ int, o *kvhost.Options) {
		private.Of(&o.Node).Engine = func(e storage.Engine) storage.Engine {
			return &busyEngine{Reopener: e.(*badger.Reopener), busy: &busy}
		}
	}
	inWard(t, adjust, func(t *testing.T, w ward) {
		primary, _, sick := w.apart()
		busy.Store(true)
		w.HangDisk(sick)
		w.write(primary, 4*time.Second)
		if got := w.Node(sick).Status().Trouble; got != cluster.Well {
			t.Errorf("the busy replica reports %v", got)
		}
		if longest, _ := w.write(primary, time.Second); longest > 0 {
			t.Errorf("a write waits for the busy replica, for %v", longest)
		}
		busy.Store(false)
		w.write(primary, 2*time.Second)
		w.has(sick, cluster.HungDisk)
	})
}

// slowStore takes 400 KB a second, and counts the bytes.
type slowStore struct {
	kvarchive.Store
	bytes *atomic.Int64
}

func (s slowStore) Put(ctx context.Context, name string, r io.Reader) error {
	return s.Store.Put(ctx, name, slowReader{r, s.bytes})
}

type slowReader struct {
	io.Reader
	bytes *atomic.Int64
}

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), 256<<10)])
	r.bytes.Add(int64(n))
	time.Sleep(time.Duration(n) * 2500 * time.Nanosecond)
	return n, err
}

// firstRestorePoint archives 30 MB on a replica, which takes 75 s. It calls disturb after 20 s, and
// returns how long the first restore point took, and how many bytes went to the store.
func firstRestorePoint(t *testing.T, disturb func(w ward, primary int)) (time.Duration, int64) {
	var took time.Duration
	var bytes atomic.Int64
	inWard(t, nil, func(t *testing.T, w ward) {
		primary := w.Primary(sickKey)
		n := w.Node((primary + 1) % 3)
		for i := range 300 {
			value := make([]byte, 100_000)
			rand.Read(value)
			testkit.Must(t, w.Node(primary).Set(t.Context(), fmt.Append(nil, i), value))
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		store := slowStore{kvarchive.Dir(t.TempDir()), &bytes}
		began := time.Now()
		running.Go(func() { _ = kvarchive.Run(ctx, n, store, kvarchive.Options{}) })
		time.Sleep(20 * time.Second)
		awaitReport(t, w.Node(primary),
			`none yet\. n\d is making a full backup, and has read [12]\d MiB of about 29 MiB\.`)
		disturb(w, primary)
		for n.Status().Archive.LastCut.IsZero() && time.Since(began) < 5*time.Minute {
			time.Sleep(time.Second)
		}
		took = time.Since(began)
		awaitReport(t, n, `the last good one is [^.]* old\. \[`)
	})
	return took, bytes.Load()
}

func TestFirstRestorePointOutlastsAHandOver(t *testing.T) {
	testkit.Slow(t)
	took, bytes := firstRestorePoint(t, func(w ward, primary int) {
		testkit.Must(w.t, w.Node(primary).HandOver(w.t.Context(), ""))
	})
	if took > 90*time.Second || bytes > 31e6 {
		t.Errorf("the restore point took %v and %d bytes", took, bytes)
	}
}

func TestArchiveDoesNotRestAfterAPrimaryHasStopped(t *testing.T) {
	testkit.Slow(t)
	took, bytes := firstRestorePoint(t, func(w ward, primary int) { w.Stop(primary) })
	if writing := time.Duration(bytes) * 2500 * time.Nanosecond; took > writing+15*time.Second {
		t.Errorf("the restore point took %v, of which the store needed %v", took, writing)
	}
}

func TestStatusShowsTheProgressOfAnIndexBuild(t *testing.T) {
	testkit.Slow(t)
	type user struct{ ID int }
	id := func(u user) kvtable.Key { return kvtable.K(u.ID) }
	inWard(t, nil, func(t *testing.T, w ward) {
		before := kvtable.New("users", id)
		testkit.Must(t, before.Prepare(t.Context(), w.Node(0)))
		_, err := before.Load(t.Context(), w.Node(0), func(yield func(user, error) bool) {
			for i := 0; i < 3000 && yield(user{i}, nil); i++ {
			}
		})
		testkit.Must(t, err)

		after := kvtable.New("users", id)
		after.Index("slow", func(u user) kvtable.Key {
			time.Sleep(6 * time.Millisecond)
			return id(u)
		})
		prepared := make(chan error, 1)
		go func() { prepared <- after.Prepare(t.Context(), w.Node(1)) }()
		awaitReport(t, w.Node(2), `Kind:index_build Text:The index slow of the table users is `+
			`being built on n2\. The build has passed 1,920 records, with about 1,080 to go\.`)
		testkit.Must(t, <-prepared)
		r, err := kvhttp.Survey(t.Context(), w.Node(2))
		testkit.Must(t, err)
		for _, notice := range r.Notices {
			if notice.Kind == "index_build" {
				t.Errorf("after the build: %s", notice.Text)
			}
		}
	})
}
