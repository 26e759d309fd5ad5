package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/ristretto/v2/z"
	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// buildLSN is where the shards of these tests are.
const buildLSN = 1000

func buildHistory(t testing.TB) cluster.History {
	h, err := cluster.History{
		Group: cluster.GroupID{7},
	}.Append(cluster.Reign{Epoch: 1, ID: cluster.ReignID{7}, First: 1})
	check(t, err)
	return h
}

func fullPlan(h cluster.History) storage.StagePlan {
	p := storage.StagePlan{History: h}
	for i := range p.Kinds {
		p.Kinds[i] = storage.StageFull
	}
	return p
}

// buildShards are entries by shard, in the order of their keys, some of them tombstones, some with
// long values.
func buildShards(
	rnd *rand.Rand, entries, size int,
) (shards [cluster.NumShards][]record.Record, all map[string]record.Record) {
	all = map[string]record.Record{}
	for i := range entries {
		key := fmt.Appendf(nil, "key%d", i)
		r := record.Record{
			LSN: 1 + cluster.LSN(rnd.IntN(buildLSN-1)), Slot: cluster.KeySlot(key), Key: key,
		}
		switch rnd.IntN(10) {
		case 0:
			r.Tombstone = true
		case 1:
			r.Value = bytes.Repeat([]byte{byte(i)}, 5000)
		default:
			r.Value = bytes.Repeat([]byte{byte(i)}, size)
		}
		all[string(key)] = r
		shards[r.Slot.Shard()] = append(shards[r.Slot.Shard()], r)
	}
	for i := range shards {
		slices.SortFunc(shards[i], bySlot)
	}
	return shards, all
}

func bySlot(a, b record.Record) int {
	return bytes.Compare(layout.Key(nil, a.Slot, a.Key), layout.Key(nil, b.Slot, b.Key))
}

// blocks are runs of encoded records.
func blocks(recs []record.Record, size int) (out [][]byte) {
	var b []byte
	for i := range recs {
		if b = record.Append(b, &recs[i]); len(b) >= size || i == len(recs)-1 {
			out, b = append(out, b), nil
		}
	}
	return out
}

// bring streams a shard.
func bring(st storage.Staging, s cluster.Shard, recs []record.Record) error {
	if err := st.Begin(s, storage.StageFull, buildLSN, 0, false); err != nil {
		return err
	}
	for _, b := range blocks(recs, 8<<10) {
		if err := st.Block(s, b, []byte("token")); err != nil {
			return err
		}
	}
	return st.End(s)
}

// bringAll streams shards from several goroutines, neighbours one after the other.
func bringAll(st storage.Staging, shards *[cluster.NumShards][]record.Record, streams int) error {
	var g errgroup.Group
	for n := range streams {
		g.Go(func() error {
			for s := len(shards) * n / streams; s < len(shards)*(n+1)/streams; s++ {
				if err := bring(st, cluster.Shard(s), shards[s]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// build stages and installs shards.
func build(t *testing.T, e *Engine, shards *[cluster.NumShards][]record.Record, streams int) {
	t.Helper()
	st, err := e.Stage(fullPlan(buildHistory(t)))
	check(t, err)
	check(t, bringAll(st, shards, streams))
	checkBuilding(t, st, "before the install")
	check(t, st.Install(buildLSN))
}

func checkBuilding(t *testing.T, st storage.Staging, when string) {
	t.Helper()
	if s := st.(*staging); s.build.Load() == nil || s.fresh != nil {
		t.Fatalf("the build has ended %s", when)
	}
}

// Small shards share a table, also across those that are empty.
func TestBuildWithGaps(t *testing.T) {
	e := openTest(t, Options{})
	shards, all := buildShards(rand.New(rand.NewPCG(5, 1)), 300, 50)
	for s := range shards {
		if s%7 == 0 {
			for _, r := range shards[s] {
				delete(all, string(r.Key))
			}
			shards[s] = nil
		}
	}
	const streams = 2
	build(t, e, &shards, streams)
	if tables := e.cur.Load().db.Tables(); len(tables) > streams {
		t.Errorf("%d streams have made %d tables", streams, len(tables))
	}
	checkState(t, e, all, 300)
}

// What was being filled when a staging store is dropped is given back: Badger's allocators are in a
// list of the process until they are released.
func TestBuildDropped(t *testing.T) {
	shards, _ := buildShards(rand.New(rand.NewPCG(6, 1)), 2000, 500)
	e := openTest(t, Options{})
	for range 3 {
		st, err := e.Stage(fullPlan(buildHistory(t)))
		check(t, err)
		for s := range shards[:100] {
			check(t, bring(st, cluster.Shard(s), shards[s]))
		}
		check(t, bring(st, 200, shards[200]))
		st.Drop()
	}
	check(t, e.Close())
	if left := z.Allocators(); strings.Contains(left, "Builder") {
		t.Errorf("left are %s", left)
	}
}

// A build that fails is an error of the staging store, and of nothing else.
func TestBuildFails(t *testing.T) {
	shards, _ := buildShards(rand.New(rand.NewPCG(3, 1)), testkit.BySize(5000, 5000, 30_000), 1500)
	for name, breakIt := range map[string]func(*testing.T, *Engine, string){
		"the directory is gone": func(t *testing.T, _ *Engine, dir string) {
			check(t, os.RemoveAll(dir))
		},
		"nothing is committed": func(_ *testing.T, e *Engine, _ string) {
			e.o.Hooks.Commit = func() error { return errors.New("planned fault") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := openTest(t, Options{})
			check(t, applyEntry(e, 1, []record.Record{
				{Slot: cluster.KeySlot([]byte("k")), Key: []byte("k"), Value: []byte("v")},
			}))
			check(t, e.Flush(t.Context()))
			st, err := e.Stage(fullPlan(buildHistory(t)))
			check(t, err)
			check(t, bring(st, 0, shards[0]))
			dir := e.storePath(st.(*staging).name)
			breakIt(t, e, dir)
			err = bringAll(st, &shards, 2)
			if err == nil {
				err = st.Install(buildLSN)
			}
			if err == nil {
				t.Fatal("it was installed")
			}
			if again := st.Install(buildLSN); again == nil {
				t.Error("it was installed at the second try")
			}
			st.Drop()
			e.o.Hooks.Commit = nil
			if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the directory is left: %v", err)
			}
			if left, _ := filepath.Glob(filepath.Join(e.o.Dir,
				datadir.SpoolPrefix+"*")); len(left) > 0 {
				t.Errorf("files are left: %v", left)
			}
			got, ok, err := e.Get(cluster.KeySlot([]byte("k")), []byte("k"), nil)
			if err != nil || !ok || string(got.Value) != "v" {
				t.Errorf("the base holds %q, %v, %v", got.Value, ok, err)
			}
		})
	}
}
