//go:build heavy

package scenario

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// lookCounter counts the calls of Base. A watch or a read that is woken makes at least one.
type lookCounter struct {
	storage.Engine
	looks *atomic.Int64
}

func (e lookCounter) Base() storage.Base {
	e.looks.Add(1)
	return e.Engine.Base()
}

// waiting is a primary and a replica, and the goroutines that wait on them.
type waiting struct {
	*kvtest.Cluster
	t     *testing.T
	ctx   context.Context
	wg    sync.WaitGroup
	looks atomic.Int64
}

const manyWaiters, otherWrites = 200, 50

func withWaiters(t *testing.T, f func(*waiting)) {
	kvtest.Bubble(t, func(t *testing.T) {
		w := &waiting{t: t}
		w.Cluster = kvtest.NewGroup(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
			tc.Hooks(o).Engine = func(e storage.Engine) storage.Engine {
				return lookCounter{e, &w.looks}
			}
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer w.wg.Wait()
		defer cancel()
		w.ctx = ctx
		f(w)
	})
}

// set writes a key, and lets all goroutines come to rest.
func (w *waiting) set(key string) (v kv.Version) {
	tc.Must(w.t, w.Node(0).Set(w.ctx, []byte(key), []byte("v"), kv.WriteVersion(&v)))
	time.Sleep(time.Millisecond)
	return v
}

// wakesNobody makes writes that concern no waiter.
func (w *waiting) wakesNobody() {
	w.t.Helper()
	time.Sleep(time.Millisecond)
	before := w.looks.Load()
	for i := range otherWrites {
		w.set(fmt.Sprint("other", i))
	}
	if each := (w.looks.Load() - before) / otherWrites; each > manyWaiters/4 {
		w.t.Errorf("%d looks at the store for each write, with %d waiters", each, manyWaiters)
	}
}

func TestWriteWakesOnlyItsWatches(t *testing.T) {
	for name, opts := range map[string][]kv.WatchOption{"one group": nil, "all": {kv.AllGroups()}} {
		t.Run(name, func(t *testing.T) {
			withWaiters(t, func(w *waiting) { wakesOnlyItsWatches(w, opts) })
		})
	}
}

func wakesOnlyItsWatches(w *waiting, opts []kv.WatchOption) {
	v := w.set("first")
	ahead := kv.Position(cluster.NewVersion(v.Group(), v.Epoch(), v.LSN()+1e6).String())
	w.wg.Go(func() { // such a position must not keep the others from sleeping
		for range w.Node(0).Watch(w.ctx, nil, ahead) {
		}
	})
	time.Sleep(time.Millisecond)
	got := make([]atomic.Int64, manyWaiters)
	for i := range got {
		w.wg.Go(func() {
			for _, err := range w.Node(i%2).Watch(w.ctx, fmt.Append(nil, "w", i), kv.Now, opts...) {
				if err == nil {
					got[i].Add(1)
				}
			}
		})
	}
	for round := range int64(3) {
		w.wakesNobody()
		w.set("w123x")
		time.Sleep(100 * time.Millisecond) // a replica hears of the commit point later
		for i := range got {
			want := int64(0)
			if i == 1 || i == 12 || i == 123 {
				want = round + 1
			}
			if got[i].Load() != want {
				w.t.Fatalf("the watch of w%d has %d events, want %d", i, got[i].Load(), want)
			}
		}
	}
}

func TestWriteWakesOnlyTheReadsOfItsVersion(t *testing.T) {
	withWaiters(t, func(w *waiting) {
		v := w.set("k")
		last := cluster.NewVersion(v.Group(), v.Epoch(), v.LSN()+otherWrites+1)
		var answered atomic.Int64
		for range manyWaiters {
			w.wg.Go(func() {
				if _, err := w.Node(1).Get(w.ctx, []byte("last"), kv.AtLeast(last)); err == nil {
					answered.Add(1)
				}
			})
		}
		w.wakesNobody()
		if w.set("last"); answered.Load() != manyWaiters {
			t.Errorf("%d of %d reads were answered", answered.Load(), manyWaiters)
		}
	})
}

// A watch that sleeps while the log turns over has no gap, and its position keeps up.
func TestIdleWatchOutlastsTheLog(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c := kvtest.NewGroup(t, 2,
			kvtest.WithOptions(func(_ int, o *kv.Options) {
				o.LogBytes, o.JournalBytes = 64<<10, -1
			}))
		n, ctx := c.Node(0), tc.Within(t, time.Minute)
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, opts := range [][]kv.WatchOption{nil, {kv.AllGroups()}} {
			wg.Go(func() {
				for e, err := range c.Node(1).Watch(ctx, []byte("rare"), kv.Now, opts...) {
					if err != nil || string(e.Key) != "rare" {
						t.Errorf("%q, %v", e.Key, err)
					}
					break
				}
			})
		}
		for range 500 {
			time.Sleep(100 * time.Microsecond)
			tc.Must(t, n.Set(ctx, []byte("busy"), make([]byte, 1000)))
		}
		tc.Must(t, n.HandOver(ctx, "n2")) // the feed goes on at the position that it was told
		tc.Must(t, n.Set(ctx, []byte("rare"), nil))
	})
}

// A consumer that stands still holds the event that it was given, and no copies of later ones.
func TestSlowWatchCopiesNothingAhead(t *testing.T) {
	const watches, size = 20, 1 << 20
	n, err := kv.Open(t.Context(), kv.Options{})
	tc.Must(t, err)
	defer n.Close()
	var b kv.Batch
	b.Set([]byte("{k}small"), []byte("v"))
	b.Set([]byte("{k}large"), bytes.Repeat([]byte("x"), size))
	_, err = n.Write(t.Context(), &b)
	tc.Must(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range watches {
		for e, err := range n.Watch(t.Context(), nil, kv.Start) {
			if tc.Must(t, err); string(e.Value) != "v" {
				t.Fatalf("the first event is %.20q", e.Value)
			}
			e.Value[0] = '!' // it is the consumer's own
			break
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / watches; each > size/2 {
		t.Errorf("%d bytes were allocated for a small event", each)
	}
}
