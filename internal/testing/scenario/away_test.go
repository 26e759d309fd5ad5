//go:build heavy

package scenario

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// change sets or deletes keys in batches.
func change(t *testing.T, n *kv.Node, keys [][]byte, value []byte) {
	t.Helper()
	for part := range slices.Chunk(keys, 1000) {
		var b kv.Batch
		for _, key := range part {
			if value == nil {
				b.Delete(key)
			} else {
				b.Set(key, value)
			}
		}
		_, err := n.Write(within(t, time.Minute), &b)
		must(t, err)
	}
}

// churn sets and deletes keys of all shards, as a queue does, until stop is called.
func churn(t *testing.T, n *kv.Node, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 1; ctx.Err() == nil; i++ {
			var b kv.Batch
			for j := range 8 {
				b.Set(key("job", 8*i+j), value("job", i, 500))
				b.Delete(key("job", 8*(i-1)+j))
			}
			if _, err := n.Write(t.Context(), &b); err != nil {
				t.Errorf("the writer got %v", err)
				return
			}
			time.Sleep(pause)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// A member is away while much changes, and returns beside a busy writer. Each step of a merge takes
// a second here, so that a merge takes minutes, as it does for millions of records.
func TestMemberThatWasAwayIsBackAfterOneSync(t *testing.T) {
	testkit.Slow(t)
	for _, tc := range []struct {
		name      string
		deletedIn cluster.Shard // so many shards lose a key, whose tombstone is purged
		changed   int
		cramped   bool // the disk has no space for a second copy
		merged    bool
	}{
		{name: "half of the shards in full", deletedIn: 128},
		{name: "large deltas", changed: 26_000},
		{name: "a few shards in full", deletedIn: 8, merged: true},
		{name: "no space", deletedIn: 128, cramped: true, merged: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var mergeSteps atomic.Int64
				var cramped atomic.Bool
				c := newCluster(t, 2, kvtest.OnDisk(), kvtest.WithOptions(func(i int, o *kv.Options) {
					o.LogBytes, o.JournalBytes, o.TombstoneBytes = 256<<10, -1, 1
					o.SyncBytesPerSecond = 1 << 20
					set := private.Of(o)
					set.Disk.Small = true
					set.Disk.Step = func(step string) error {
						if step == "install: copy" {
							mergeSteps.Add(1)
							time.Sleep(time.Second)
						}
						return nil
					}
					set.Engine = func(e storage.Engine) storage.Engine {
						return &oddEngine{Engine: e.(*badger.Engine), cramped: &cramped}
					}
				}))
				p := primary(t, c, 0)
				var kept, deleted, changed [][]byte
				for i := range 3000 {
					if k := key("order", i); cluster.KeySlot(k).Shard() < tc.deletedIn && i%2 == 0 {
						deleted = append(deleted, k)
					} else {
						kept = append(kept, k)
					}
				}
				change(t, p, slices.Concat(kept, deleted), value("order", 0, 100))
				must(t, follow(t, c, 1, 0).Close())
				for i := range tc.changed {
					changed = append(changed, key("new", i))
				}
				change(t, p, deleted, nil)
				change(t, p, slices.Concat(kept, changed), value("order", 1, 100))
				time.Sleep(10 * time.Second)

				cramped.Store(tc.cramped)
				before := p.Status().SyncsFull
				c.Restart(1)
				r := c.Node(1)
				c.WaitStatus(0, "a sync", func(s kv.Status) bool { return s.SyncsFull > before })
				pause := 20 * time.Millisecond
				if tc.merged {
					pause = 250 * time.Millisecond // enough to outrun the log during a long merge
				}
				stop := churn(t, p, pause)
				for began := time.Now(); r.Status().SyncsDone == 0; time.Sleep(time.Second) {
					if s := r.Status(); s.State == replica.Failed || time.Since(began) > 10*time.Minute {
						stop()
						t.Fatalf("got %v after %v: %v", s.State, time.Since(began), s.Reason)
					}
				}
				time.Sleep(2 * time.Second)
				stop()
				time.Sleep(time.Duration(mergeSteps.Load()) * time.Second)
				inStep(t, p, r)
				same(t, p, r)
				s, full := r.Status(), p.Status().SyncsFull-before
				t.Logf("%d syncs, %d failed, %d steps", s.SyncsDone, s.SyncsFailed, mergeSteps.Load())
				if full != 1 || s.SyncsFailed != 0 || tc.merged != (mergeSteps.Load() > 0) ||
					!tc.merged && s.SyncsDone != 1 {
					t.Errorf("got %d syncs, %d full rounds, %d failures and %d steps of a merge",
						s.SyncsDone, full, s.SyncsFailed, mergeSteps.Load())
				}
			})
		})
	}
}

// oddEngine is an engine whose disk has no space for a second copy, or on which one call of a sync
// takes three minutes.
type oddEngine struct {
	*badger.Engine
	cramped *atomic.Bool
	slow    string // the name of that call
	works   bool   // it gets on meanwhile

	delayed atomic.Bool
	steps   atomic.Uint64
}

func (e *oddEngine) Steps() uint64 { return e.Engine.Steps() + e.steps.Load() }

func (e *oddEngine) delay(call string, progress func()) {
	if call != e.slow || e.delayed.Swap(true) {
		return
	}
	for range 180 {
		if time.Sleep(time.Second); e.works {
			progress()
		}
	}
}

func (e *oddEngine) Stage(p storage.StagePlan) (storage.Staging, error) {
	if e.cramped != nil && e.cramped.Load() && p.Kinds[cluster.NumShards-1] == storage.StageFull {
		return nil, fmt.Errorf("%w: planned", storage.ErrFull)
	}
	s, err := e.Engine.Stage(p)
	return slowStaging{s, e}, err
}

func (e *oddEngine) Capture(s cluster.Shard, r storage.CaptureRequest) (storage.Capture, error) {
	c, err := e.Engine.Capture(s, r)
	return &slowCapture{Capture: c, e: e, progress: func() {}}, err
}

type slowCapture struct {
	storage.Capture
	e        *oddEngine
	progress func()
}

func (c *slowCapture) OnProgress(f func()) { c.progress = f }

func (c *slowCapture) Next() (storage.Block, error) {
	c.e.delay("capture", c.progress)
	return c.Capture.Next()
}

type slowStaging struct {
	storage.Staging
	e *oddEngine
}

func (s slowStaging) step() { s.e.steps.Add(1) }

func (s slowStaging) End(shard cluster.Shard) error {
	s.e.delay("end of a shard", s.step)
	return s.Staging.End(shard)
}

func (s slowStaging) Install(lsn cluster.LSN) error {
	s.e.delay("install", s.step)
	return s.Staging.Install(lsn)
}

// A step of a sync may outlast every deadline, as long as it gets on. One that hangs may not.
func TestNoDeadlineOfASyncCountsProgressAsNone(t *testing.T) {
	testkit.Slow(t)
	for _, call := range []string{"capture", "end of a shard", "install"} {
		for _, works := range []bool{true, false} {
			t.Run(fmt.Sprint(call, ", gets on: ", works), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := newCluster(t, 2, kvtest.OnDisk(), kvtest.WithOptions(func(_ int, o *kv.Options) {
						o.LogBytes, o.JournalBytes = 1, -1
						private.Of(o).Disk.Small = true
						private.Of(o).Engine = func(e storage.Engine) storage.Engine {
							return &oddEngine{Engine: e.(*badger.Engine), slow: call, works: works}
						}
					}))
					p, r := primary(t, c, 0), c.Node(1)
					fill(t, p, "k", 20, 100)
					began := time.Now()
					err := r.Replicate(within(t, 10*time.Minute), kvtest.ID(0))
					took, rounds := time.Since(began), p.Status().SyncsFull
					if waited := err == nil && rounds == 1 && took >= 3*time.Minute; waited != works {
						t.Errorf("got %v after %v and %d rounds", err, took, rounds)
					}
					time.Sleep(3 * time.Minute)
				})
			})
		}
	}
}
