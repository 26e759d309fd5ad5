//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// indexEntries returns what the database has in its index. A cover ends with a star.
func indexEntries(e *Engine) (keys []string) {
	c := e.cur.Load()
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte{layout.IndexPrefix}})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		keys = append(keys, strings.Replace(string(it.Item().Key()[1:]), "\x00", "*", 1))
	}
	return keys
}

// wantEntries checks the entries of the index once it is tidy, in virtual time.
func wantEntries(t *testing.T, e *Engine, want ...string) {
	t.Helper()
	time.Sleep(2 * emptyEvery * renewEvery)
	synctest.Wait()
	if got := indexEntries(e); !slices.Equal(got, want) {
		t.Fatalf("the index has %d entries, want %d: %.400s", len(got), len(want), fmt.Sprint(got))
	}
	checkIndexed(t, e)
}

// tidyGate lets only so many steps of tidying pass.
type tidyGate struct{ steps atomic.Int64 }

func (g *tidyGate) hook(step string) error {
	if step == "index: tidy" && g.steps.Add(-1) < 0 {
		return errors.New("not now")
	}
	return nil
}

func TestLargePartitionHasOneEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{MinFree: -1})
		large := numbered("b{x}%d", 0, 3*lookKeys)
		commitKeys(t, e, false, append(large, "a", "b{x}", "c{y}1", "c{y}2")...)
		wantEntries(t, e, "a", "b{x}", "b{x}*", "c{y}1", "c{y}2")
		commitKeys(t, e, true, large...)
		commitKeys(t, e, false, "b{x}new")
		wantEntries(t, e, "a", "b{x}", "b{x}*", "c{y}1", "c{y}2")
		commitKeys(t, e, true, "b{x}new")
		wantEntries(t, e, "a", "b{x}", "c{y}1", "c{y}2")

		commitKeys(t, e, false, large...)
		asEarlierRelease(t, e)
		commitKeys(t, e, false, numbered("d{z}%d", 0, 3*lookKeys)...)
		e = restarted(t, e, false)
		wantEntries(t, e, "a", "b{x}", "b{x}*", "c{y}1", "c{y}2", "d{z}*")
	})
}

// Neither jobs with tags of their own nor partitions that come and go leave anything behind.
func TestNoEntriesPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{MinFree: -1})
		for round := range 10 {
			keys := numbered(fmt.Sprintf("job/{%d-%%d}", round), 0, 100)
			keys = append(keys, numbered(fmt.Sprintf("step/{%d-%%d}1", round), 0, 100)...)
			keys = append(keys, numbered(fmt.Sprintf("lane/{%d}%%d", round), 0, 100)...)
			commitKeys(t, e, false, keys...)
			time.Sleep(time.Second)
			commitKeys(t, e, true, keys...)
		}
		wantEntries(t, e)
	})
}

// A new process does not know the covers. A scan, or the count of Open, finds those that are stale.
func TestUnknownCoversGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, beforePowerLoss(t))
		x, y := numbered("{x}%d", 0, 100), numbered("{y}%d", 0, 100)
		commitKeys(t, e, false, slices.Concat(x, y)...)
		commitKeys(t, e, true, slices.Concat(x[1:], y[1:])...)
		wantEntries(t, e, "{x}*", "{y}*")
		e = restarted(t, e, false)
		commitKeys(t, e, true, x[0])
		indexed(t, e, storage.Range{}, false, -1)
		wantEntries(t, e, "{y}*")
		commitKeys(t, e, true, y[0])
		wantEntries(t, restarted(t, e, true))
	})
}

// A key is born after the sweeper has found its partition empty, and before the cover goes.
func TestCoverOfARebornPartitionStays(t *testing.T) {
	for _, born := range []string{"{x}born", "{x}\x00"} {
		for _, forgets := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				e := openTest(t, Options{MinFree: -1})
				c, keys := e.cur.Load(), numbered("{x}%d", 0, 100)
				commitKeys(t, e, false, keys...)
				wantEntries(t, e, "{x}*")
				commitKeys(t, e, true, keys...)
				seq := c.readSeq.Load()
				commitKeys(t, e, false, born)
				if forgets {
					c.index.parts.Forget(c.readSeq.Load())
				}
				c.index.parts.FoundEmpty([]byte("{x}"), seq)
				wantEntries(t, e, "{x}*")
			})
		}
	}
}

// The index of v0.6 has an entry for each key. It answers at once, and after a kill at each step of
// its conversion. Keys are born and die meanwhile.
func TestKillAtEachStepOfTidying(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		var g tidyGate
		o := beforePowerLoss(t)
		o.Hooks.Step = g.hook
		e := openTest(t, o)
		commitKeys(t, e, false, numbered("{x}%05d", 0, 5*tidyStep/2)...)
		check(t, e.do(func(c *content) error {
			c.index.flag = layout.RunIndexedKeys
			b := c.begin()
			defer b.discard()
			return b.commitBase(c.base.LSN)
		}))
		for steps := int64(1); len(indexEntries(e)) > 1; steps++ {
			if e = restarted(t, e, true); e.Index().State != storage.IndexReady || steps > 9 {
				t.Fatalf("after %d kills the index is %+v", steps, e.Index())
			}
			synctest.Wait()
			commitKeys(t, e, false, fmt.Sprintf("{x}%05d+", steps))
			g.steps.Store(steps)
			time.Sleep(2 * indexRetry)
			commitKeys(t, e, true, fmt.Sprintf("{x}%05d", steps),
				fmt.Sprintf("{x}%05d", 9000+steps))
			checkIndexed(t, e)
		}
		c := e.cur.Load()
		txn := c.read(latest)
		defer txn.Discard()
		run, err := txn.Get(layout.RingKey(c.run))
		check(t, err)
		if flag := run.UserMeta(); flag == layout.RunIndexedKeys || flag == layout.RunIndexingKeys {
			t.Error("v0.6 would trust an index with a cover")
		}
	})
}

// The count finds a cover that is lost, also beside another one in its slot.
func TestLostCoverIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, beforePowerLoss(t))
		commitKeys(t, e, false, numbered("a{x}%d", 0, 100)...)
		commitKeys(t, e, false, numbered("b{x}%d", 0, 100)...)
		wantEntries(t, e, "a{x}*", "b{x}*")
		check(t, e.do(func(c *content) error {
			b := c.begin()
			defer b.discard()
			return errors.Join(b.erase(layout.CoverKey([]byte("a{x}"))), b.commitBase(c.base.LSN))
		}))
		wantEntries(t, restarted(t, e, false), "a{x}*", "b{x}*")
	})
}

// Partitions fill and run empty, shards are emptied, and processes end. Any range of the index has
// just the live keys, in both directions.
func TestCoversAgainstAModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(testseed.For(t), 0))
		o := beforePowerLoss(t)
		o.Cache = cache.NewBudget(-1)
		e := openTest(t, o)
		forms := []string{"a{x}", "a{y}", "b{x}", "b{}", "b{z}\xff"}
		keysOf := func(form string, n int) (keys []string) {
			for _, i := range rnd.Perm(60)[:n] {
				keys = append(keys, form+[]string{"", "\x00", fmt.Sprint(i)}[min(i, 2)])
			}
			return keys
		}
		bound := func() []byte {
			key := []byte(keysOf(forms[rnd.IntN(len(forms))], 1)[0])
			return [][]byte{nil, key, key[:rnd.IntN(len(key))]}[rnd.IntN(3)]
		}
		model, covers := map[string]bool{}, 0
		for step := range testkit.BySize(200, 1000, 5000) {
			form := forms[rnd.IntN(len(forms))]
			switch n := rnd.IntN(100); {
			case n < 1:
				e = restarted(t, e, rnd.IntN(2) == 0)
			case n < 3:
				shard := cluster.KeySlot([]byte(form)).Shard()
				commitRecords(t, e, record.NewClear(shard))
				maps.DeleteFunc(model, func(key string, _ bool) bool {
					return cluster.KeySlot([]byte(key)).Shard() == shard
				})
				time.Sleep(time.Second) // for the remover
			case n < 20:
				time.Sleep(time.Duration(rnd.Int64N(int64(emptyEvery * renewEvery))))
			default:
				keys, dies := keysOf(form, []int{1, 20, 60}[rnd.IntN(3)]), n%2 == 0
				commitKeys(t, e, dies, keys...)
				for _, key := range keys {
					if model[key] = true; dies {
						delete(model, key)
					}
				}
			}
			r, reverse := storage.Range{}.Between(bound(), bound()), rnd.IntN(2) == 0
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)),
				func(key string) bool { return !r.Has([]byte(key)) })
			if reverse {
				slices.Reverse(want)
			}
			limit := 1 + rnd.IntN(200)
			want = want[:min(len(want), limit)]
			if got := indexed(t, e, r, reverse, limit); !slices.Equal(got, want) {
				t.Fatalf("step %d, %q, reverse %t:\n%q, want\n%q", step, r, reverse, got, want)
			}
			if slices.ContainsFunc(indexEntries(e),
				func(key string) bool { return strings.HasSuffix(key, "}*") }) {
				covers++
			}
		}
		if checkIndexed(t, e); covers == 0 {
			t.Error("no partition has had a cover")
		}
	})
}

// A partition gets its cover where scans have noted a range of dead entries.
func TestCoverInAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, Options{MinFree: -1, Cache: cache.NewBudget(-1)})
		dead := append(numbered("a%d", 0, gapKeys), numbered("c%d", 0, gapKeys)...)
		commitKeys(t, e, false, dead...)
		commitKeys(t, e, true, dead...)
		checkIndexed(t, e)
		commitKeys(t, e, false, numbered("b{x}%d", 0, 100)...)
		wantEntries(t, e, "b{x}*")
	})
}

// Tidying fails after its first transaction, which has put a cover into a range of dead entries.
func TestCoverOfAFailedStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g tidyGate
		var commits atomic.Int64 // counts down to the one that fails
		o := Options{MinFree: -1, Cache: cache.NewBudget(-1)}
		o.Hooks.Step = g.hook
		o.Hooks.Commit = func() error {
			if commits.Add(-1) == 0 {
				return errors.New("not now")
			}
			return nil
		}
		e := openTest(t, o)
		dead := append(numbered("a%d", 0, gapKeys), "b{x}!")
		commitKeys(t, e, false, dead...)
		commitKeys(t, e, true, dead...)
		commitKeys(t, e, false, numbered("b{x}%01000d", 0, lookKeys)...)
		checkIndexed(t, e)
		synctest.Wait()
		commits.Store(2)
		g.steps.Store(2)
		time.Sleep(3 * indexRetry)
		if commits.Load() > 0 {
			t.Fatal("no transaction has failed")
		}
		commitKeys(t, e, false, "c")
		checkIndexed(t, e)
	})
}

// The sweeper comes while the writer stores the last deaths of a partition.
func TestCoverGoesAfterAnEarlyLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var swept atomic.Pointer[Engine]
		o := Options{MinFree: -1}
		o.Hooks.Step = func(step string) error {
			if e := swept.Load(); e != nil && step == "store" {
				e.findEmptyPartitions(e.cur.Load())
			}
			return nil
		}
		e, keys := openTest(t, o), numbered("{x}%d", 0, 100)
		commitKeys(t, e, false, keys...)
		wantEntries(t, e, "{x}*")
		swept.Store(e)
		commitKeys(t, e, true, keys...)
		wantEntries(t, e)
	})
}
