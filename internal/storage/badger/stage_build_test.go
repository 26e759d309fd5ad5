//go:build heavy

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

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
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

// reopened closes and opens an engine.
func reopened(t *testing.T, e *Engine) *Engine {
	t.Helper()
	o := e.o
	check(t, e.Close())
	e, err := openCheap(t.Context(), o)
	check(t, err)
	t.Cleanup(func() { e.Close() })
	return e
}

// What comes in order goes into tables, and into nothing else.
func TestBuild(t *testing.T) {
	testkit.Slow(t)
	entries, streams := testkit.BySize(21_000, 21_000, 50_000), testkit.BySize(1, 1, 2)
	e := openTest(t, Options{Hooks: realSizes})
	// Several tables for each stream.
	shards, all := buildShards(rand.New(rand.NewPCG(1, 1)), entries, 900)
	build(t, e, &shards, streams)
	checkTables(t, e, 2*streams)
	checkState(t, e, all, entries)
	checkState(t, reopened(t, e), all, entries)
}

// The longest keys fill a table's index as much as its blocks.
func TestBuildOfTheLongestKeys(t *testing.T) {
	testkit.Slow(t)
	e := openTest(t, Options{Hooks: realSizes})
	var shards [cluster.NumShards][]record.Record
	const twoTablesEach = stagefile.TableSize / record.MaxKey * 5 / 4 // a key counts twice
	keys := testkit.BySize(twoTablesEach, twoTablesEach, 2000)
	for i := range keys {
		key := fmt.Appendf(nil, "{%04d}%s", i, strings.Repeat("k", record.MaxKey-6))
		r := record.Record{LSN: 1, Slot: cluster.KeySlot(key), Key: key}
		shards[r.Slot.Shard()] = append(shards[r.Slot.Shard()], r)
	}
	for i := range shards {
		slices.SortFunc(shards[i], bySlot)
	}
	build(t, e, &shards, 2)
	checkTables(t, e, 2*2)
	if got := e.Stats().Entries; got != int64(keys) {
		t.Errorf("%d entries", got)
	}
}

// checkTables checks that there are at least that many tables, all on the last level, and none too
// large.
func checkTables(t *testing.T, e *Engine, least int) {
	t.Helper()
	db := e.cur.Load().db
	tables := db.Tables()
	if len(tables) < least {
		t.Errorf("%d tables, at least %d are wanted", len(tables), least)
	}
	for _, table := range tables {
		size := int(table.UncompressedSize) + table.IndexSz
		if table.Level != db.Opts().MaxLevels-1 || size > stagefile.TableSize+2*record.MaxKey {
			t.Errorf("table %d has %d bytes, on level %d", table.ID, size, table.Level)
		}
	}
	checkOverlap(t, tables)
}

func checkOverlap(t *testing.T, tables []badger.TableInfo) {
	slices.SortFunc(tables, func(a, b badger.TableInfo) int {
		return bytes.Compare(a.Left, b.Left)
	})
	for i := range tables[1:] {
		if bytes.Compare(tables[i].Right, tables[i+1].Left) >= 0 {
			t.Errorf("tables %d and %d overlap", i, i+1)
		}
	}
}

// Streams as they may come: shards in any order, cut and resumed, begun anew, out of order within.
// What is staged is the same.
func TestBuildFromWhateverComes(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BySize[uint64](4, 4, 30) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			rnd := rand.New(rand.NewPCG(seed, 2))
			const entries = 2000
			e := openTest(t, Options{})
			shards, all := buildShards(rnd, entries, 50)
			st, err := e.Stage(fullPlan(buildHistory(t)))
			check(t, err)
			order := rnd.Perm(len(shards))
			if rnd.IntN(2) == 0 {
				slices.Sort(order)
			}
			odd := rnd.IntN(len(order)) // from here on not all goes well
			ordered := seed%2 == 0      // then the build lasts until the last shard
			for i, s := range order {
				if ordered {
					checkBuilding(t, st, fmt.Sprint("before shard ", s))
				}
				if i < odd || len(shards[s]) < 4 {
					check(t, bring(st, cluster.Shard(s), shards[s]))
				} else {
					bringOddly(t, rnd, st, cluster.Shard(s), shards[s], all, ordered)
				}
			}
			if rnd.IntN(2) == 0 {
				key := []byte("key7")
				r := record.Record{
					LSN: buildLSN + 1, Slot: cluster.KeySlot(key), Key: key, Value: []byte("log"),
				}
				all["key7"] = r
				check(t, st.ApplyLog(r.LSN, []record.Record{r}))
				check(t, st.Install(r.LSN))
			} else {
				check(t, st.Install(buildLSN))
			}
			checkState(t, e, all, entries)
			checkState(t, reopened(t, e), all, entries)
		})
	}
}

// bringOddly streams a shard not as it should be. With ordered, each stream has the order of a
// capture.
func bringOddly(
	t *testing.T, rnd *rand.Rand, st storage.Staging, s cluster.Shard, recs []record.Record,
	all map[string]record.Record, ordered bool,
) {
	t.Helper()
	half := len(recs) / 2
	check(t, st.Begin(s, storage.StageFull, buildLSN-1, 0, false))
	way := rnd.IntN(6)
	if ordered {
		way = 1 + rnd.IntN(5)
	}
	switch way {
	case 0: // out of order, as a store without an order sends it
		recs = slices.Clone(recs)
		rnd.Shuffle(len(recs), func(i, j int) { recs[i], recs[j] = recs[j], recs[i] })
		check(t, st.Begin(s, storage.StageFull, buildLSN, 0, false))
		for _, b := range blocks(recs, 300) {
			check(t, st.Block(s, b, []byte("token")))
		}
	case 1: // begun anew, without what was there
		gone := slices.Clone(recs)
		for i := range gone {
			gone[i].Value, gone[i].Tombstone, gone[i].LSN = []byte("gone"), false, buildLSN-1
		}
		check(t, st.Block(s, blocks(gone, 1<<20)[0], []byte("token")))
		check(t, bring(st, s, recs))
		return
	case 2: // cut, and resumed with what has changed meanwhile
		newer := recs[rnd.IntN(half)]
		newer.LSN, newer.Value, newer.Tombstone = buildLSN, []byte("newer"), false
		all[string(newer.Key)] = newer
		check(t, st.Block(s, blocks(recs[:half], 1<<20)[0], []byte("token")))
		check(t, st.Begin(s, storage.StageFull, buildLSN, 0, true))
		for _, b := range blocks(append([]record.Record{newer}, recs[half:]...), 300) {
			check(t, st.Block(s, b, []byte("token")))
		}
	case 3, 4: // complete, and then brought up to date by a delta
		check(t, st.Block(s, blocks(recs[1:], 1<<20)[0], []byte("token")))
		check(t, st.End(s))
		changes := slices.Clone(recs[:2])
		changes[0].LSN = buildLSN
		changes[1].LSN, changes[1].Value, changes[1].Tombstone = buildLSN, nil, true
		check(t, st.Begin(s, storage.StageDelta, buildLSN, 0, false))
		check(t, st.Block(s, blocks(changes, 1<<20)[0], []byte("token")))
		if way == 4 { // and then begun anew, so that the delta must go too
			check(t, st.End(s))
			check(t, bring(st, s, recs))
			return
		}
		for _, r := range changes {
			all[string(r.Key)] = r
		}
	default: // cut and resumed where it was
		check(t, st.Block(s, blocks(recs[:half], 1<<20)[0], []byte("token")))
		check(t, st.Begin(s, storage.StageFull, buildLSN, 0, true))
		check(t, st.Block(s, blocks(recs[half:], 1<<20)[0], []byte("token")))
	}
	check(t, st.End(s))
}

// stageAtLength takes more transactions than lie between two marks, in other shards than spared. It
// spreads them, because each new start of a shard passes all versions of its keys.
func stageAtLength(t *testing.T, st storage.Staging, spared cluster.Shard) {
	t.Helper()
	s := st.(*staging)
	s.turn <- struct{}{}
	check(t, s.finishBuild())
	<-s.turn
	const keys = 32
	for i, done := 0, 0; done < keys; i++ {
		key := fmt.Appendf(nil, "other%d", i)
		r := record.Record{LSN: buildLSN, Slot: cluster.KeySlot(key), Key: key, Value: []byte("v")}
		shard := r.Slot.Shard()
		if shard == spared {
			continue
		}
		for range watermarkEvery/2/keys + 2 { // two transactions each
			check(t, st.Begin(shard, storage.StageFull, buildLSN, 0, false))
			check(t, st.Block(shard, record.Append(nil, &r), []byte("token")))
		}
		check(t, st.End(shard))
		done++
	}
}

// Marks tell passes which sequences to leave out. In a staging store, whose base is at no LSN, none
// may be set: with one, a delta from a store that was itself filled by a long sync left out what
// had come first.
func TestDeltaAfterALongSync(t *testing.T) {
	testkit.Slow(t)
	e := openTest(t, Options{})
	st, err := e.Stage(fullPlan(buildHistory(t)))
	check(t, err)
	of := func(key string) record.Record {
		return record.Record{
			LSN: buildLSN, Slot: cluster.KeySlot([]byte(key)), Key: []byte(key), Value: []byte("v"),
		}
	}
	want := of("wanted")
	first := want.Slot.Shard()
	check(t, bring(st, first, []record.Record{want}))
	stageAtLength(t, st, first)
	for s := range cluster.NumShards {
		if s := cluster.Shard(s); s != first && !st.Position(s).Complete {
			check(t, bring(st, s, nil))
		}
	}
	check(t, st.Install(buildLSN))
	c, err := e.Capture(first, storage.CaptureRequest{Above: buildLSN / 2})
	check(t, err)
	defer c.Close()
	b, err := c.Next()
	if err != nil || b.Entries != 1 || !strings.Contains(string(b.Data), "wanted") {
		t.Fatalf("the delta holds %d entries, %v", b.Entries, err)
	}
}
