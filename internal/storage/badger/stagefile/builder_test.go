package stagefile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// testBuild is a build with small files, and a model of what it must hold.
type testBuild struct {
	*Builder
	t     *testing.T
	key   *crypt.Key
	model [cluster.NumShards][]record.Record
	lsn   cluster.LSN
}

func newTestBuild(t *testing.T, encrypted bool) *testBuild {
	b := &testBuild{t: t}
	var err error
	if encrypted {
		b.key, err = crypt.New(bytes.Repeat([]byte{1}, crypt.KeySize))
		testkit.Must(t, err)
	}
	dir := t.TempDir()
	testkit.Must(t, guard.MakeDataKey(dir, b.key))
	dataKey, err := guard.ReadDataKey(dir, b.key)
	testkit.Must(t, err)
	o := badger.DefaultOptions(dir).WithValueThreshold(layout.ValueThreshold).
		WithBaseTableSize(32 << 10).WithValueLogFileSize(64 << 10)
	b.Builder = NewBuilder(BuildOptions{
		Database: o, FS: disk.OS{}, DataKey: dataKey, Summed: true,
		Hook: func() error { return nil },
	})
	t.Cleanup(b.Discard)
	return b
}

// add adds records with values of these sizes to a shard. A shard that was cleared gets the same
// keys again, with other values.
func (b *testBuild) add(shard cluster.Shard, sizes ...int) {
	b.t.Helper()
	var data []byte
	for _, size := range sizes {
		b.lsn++
		r := record.Record{
			LSN:   b.lsn,
			Slot:  cluster.Slot(shard) * cluster.SlotsPerShard,
			Key:   fmt.Appendf(nil, "key%06d", len(b.model[shard])),
			Value: bytes.Repeat([]byte{byte(b.lsn)}, size),
		}
		b.model[shard] = append(b.model[shard], r)
		data = record.Append(data, &r)
	}
	late, err := b.Add(shard, data)
	if err != nil || len(late) > 0 {
		b.t.Fatalf("shard %d: %d bytes are late, error %v", shard, len(late), err)
	}
}

func (b *testBuild) clear(shard cluster.Shard) {
	b.t.Helper()
	testkit.Must(b.t, b.Clear(shard))
	b.model[shard] = nil
}

func (b *testBuild) files(pattern string) []string {
	names, err := filepath.Glob(filepath.Join(b.o.Database.Dir, pattern))
	testkit.Must(b.t, err)
	return names
}

// check finishes the build, has Badger open it, and compares it with the model.
func (b *testBuild) check() {
	t := b.t
	t.Helper()
	delta, err := b.Finish()
	testkit.Must(t, err)
	tableFiles := len(b.files("*.sst"))
	b.checkLogs()

	o := b.o.Database.WithLogger(nil).WithMemTableSize(1 << 20).WithNumCompactors(0).
		WithValueLogFileSize(1 << 20).WithVerifyValueChecksum(true).
		WithCompression(options.None).WithBlockCacheSize(0)
	if b.key != nil {
		o = guard.WithKey(o, b.key).WithBlockCacheSize(1).WithIndexCacheSize(1 << 20)
	}
	db, err := badger.OpenManaged(o) // it refuses tables that overlap
	testkit.Must(t, err)
	defer db.Close()
	if last := db.Levels()[o.MaxLevels-1]; last.NumTables != tableFiles {
		t.Errorf("the last level has %d of %d tables", last.NumTables, tableFiles)
	}
	txn := db.NewTransactionAt(BuiltSeq, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{AllVersions: true})
	defer it.Close()
	it.Rewind()
	var counted stats.Store
	counted.Apply(delta)
	for shard, recs := range b.model {
		for i := range recs {
			if !it.Valid() {
				t.Fatalf("the database ends before %s of shard %d", recs[i].Key, shard)
			}
			checkItem(t, txn, it.Item(), &recs[i])
			it.Next()
		}
		entries, inSlot := counted.Shards[shard].Entries, counted.Counts[shard*cluster.SlotsPerShard]
		if int(entries) != len(recs) || int(inSlot) != len(recs) {
			t.Errorf("shard %d counts %d and %d entries, and has %d",
				shard, entries, inSlot, len(recs))
		}
	}
	if it.Valid() {
		t.Errorf("the database also has %q", it.Item().Key())
	}
}

func checkItem(t *testing.T, txn *badger.Txn, item *badger.Item, want *record.Record) {
	t.Helper()
	key := layout.Key(nil, want.Slot, want.Key)
	if !bytes.Equal(item.Key(), key) {
		t.Fatalf("the database has %q in place of %q", item.Key(), key)
	}
	item, err := txn.Get(key) // unlike the iterator, this uses the Bloom filter
	testkit.Must(t, err)
	stored, err := item.ValueCopy(nil)
	testkit.Must(t, err)
	got, err := layout.Decode(key, item.UserMeta(), stored)
	if err != nil || got.LSN != want.LSN || !bytes.Equal(got.Body, want.Value) {
		t.Fatalf("%q has LSN %d and %d bytes, not %d and %d: %v",
			key, got.LSN, len(got.Body), want.LSN, len(want.Value), err)
	}
	lsn, labelled := layout.ParseLabel(key, item.UserMeta(), item.ExpiresAt())
	if labelled != (len(stored) >= layout.ValueThreshold) || labelled && lsn != want.LSN {
		t.Fatalf("%q of %d bytes has the label %x", key, len(stored), item.ExpiresAt())
	}
}

// checkLogs checks that the engine's own reader of value logs can read each of them to its end.
func (b *testBuild) checkLogs() {
	for _, path := range b.files("*.vlog") {
		log, err := os.ReadFile(path)
		testkit.Must(b.t, err)
		whole, _, err := vlog.Walk(log, func(e vlog.Entry) error {
			_, version, err := e.Key(b.o.DataKey)
			if version != BuiltSeq {
				b.t.Errorf("%s has an entry of version %d", path, version)
			}
			return err
		})
		if !whole || err != nil {
			b.t.Errorf("%s cannot be read: %v", path, err)
		}
	}
}

func plainAndEncrypted(t *testing.T, f func(t *testing.T, encrypted bool)) {
	t.Run("plain", func(t *testing.T) { f(t, false) })
	t.Run("encrypted", func(t *testing.T) { f(t, true) })
}

// Streams bring shards, are cut, go on elsewhere, and begin shards anew. Badger reads exactly what
// each shard has brought since it was last cleared.
func TestBuildOfRandomStreams(t *testing.T) {
	for seed := range testkit.BySize[uint64](8, 8, 200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			const shards = 24
			rnd := rand.New(rand.NewPCG(seed, 1))
			b := newTestBuild(t, seed%2 == 1)
			streams := [2]cluster.Shard{0, shards / 2}
			for range 150 {
				at := &streams[rnd.IntN(len(streams))]
				switch op := rnd.IntN(20); {
				case op == 0:
					*at = cluster.Shard(rnd.IntN(shards))
				case op == 1:
					b.clear(*at)
				case op < 4:
					b.clear(cluster.Shard(rnd.IntN(shards)))
				case op < 11 || b.complete[*at]:
					b.End(*at)
					*at = (*at + 1) % shards
				default:
					b.add(*at, randomSizes(rnd)...)
				}
			}
			b.check()
		})
	}
}

// randomSizes returns sizes of values: short ones, some around the threshold, and long ones.
func randomSizes(rnd *rand.Rand) []int {
	sizes := make([]int, 1+rnd.IntN(20))
	for i := range sizes {
		choice := []int{0, 200, 900, layout.ValueThreshold - rnd.IntN(16), rnd.IntN(20 << 10)}
		sizes[i] = choice[rnd.IntN(len(choice))]
	}
	return sizes
}

// Small shards share a table and a value log, also across empty shards.
func TestSmallShardsShareFiles(t *testing.T) {
	b := newTestBuild(t, false)
	for shard := range cluster.NumShards {
		if shard%7 == 0 {
			b.add(cluster.Shard(shard), 10, layout.ValueThreshold)
		}
		if b.Complete() {
			t.Fatalf("the build is complete before shard %d", shard)
		}
		b.End(cluster.Shard(shard))
	}
	if !b.Complete() {
		t.Error("the build is not complete")
	}
	if logs := b.files("*.vlog"); len(logs) != 1 {
		t.Errorf("the value logs are %v", logs)
	}
	b.check()
	if tables := b.files("*.sst"); len(tables) != 1 {
		t.Errorf("the tables are %v", tables)
	}
}

// The space of a cleared shard is free at once, unless other shards are in the same file.
func TestClearRemovesFiles(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, encrypted bool) {
		b := newTestBuild(t, encrypted)
		for range 100 {
			b.add(3, 900, 2000)
		}
		if tables, logs := b.files("*.sst"), b.files("*.vlog"); len(tables) < 2 || len(logs) < 2 {
			t.Fatalf("there are only %v and %v", tables, logs)
		}
		b.clear(3)
		if left := append(b.files("*.sst"), b.files("*.vlog")...); len(left) > 0 {
			t.Errorf("left are %v", left)
		}
		b.add(3, 5, 3000, 2<<20)
		b.check()
	})
}

// Add returns the records that it cannot take, and takes the others.
func TestLateRecords(t *testing.T) {
	b := newTestBuild(t, false)
	b.add(0, 1, 2)
	encode := func(recs ...record.Record) (data []byte) {
		for i := range recs {
			data = record.Append(data, &recs[i])
		}
		return data
	}
	next := record.Record{LSN: 9, Key: []byte("later"), Value: []byte("v")}
	old := encode(b.model[0]...)
	late, err := b.Add(0, append(bytes.Clone(old), encode(next)...))
	if err != nil || !bytes.Equal(late, old) {
		t.Errorf("late are %q, not %q: %v", late, old, err)
	}
	b.model[0] = append(b.model[0], next)
	b.End(0)
	last := encode(record.Record{LSN: 9, Key: []byte("z")})
	if late, err := b.Add(0, last); err != nil || !bytes.Equal(late, last) {
		t.Errorf("of a complete shard, late are %q: %v", late, err)
	}
	b.check()
	if late, err := b.Add(1, last); err != nil || !bytes.Equal(late, last) {
		t.Errorf("after the end, late are %q: %v", late, err)
	}
}

// A copy with keys out of order would make a table in which lookups miss keys.
func TestCopyOutOfOrder(t *testing.T) {
	b := newTestBuild(t, false)
	testkit.Must(t, b.Copy(&badger.Entry{Key: []byte("b")}, 1))
	if err := b.Copy(&badger.Entry{Key: []byte("a")}, 1); !errors.Is(err, errOrder) {
		t.Errorf("Copy: %v", err)
	}
	if _, err := b.Finish(); !errors.Is(err, errOrder) {
		t.Errorf("Finish: %v", err)
	}
}

// Writing a damaged table again would give its blocks fresh checksums.
func TestSplitOfADamagedTable(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, encrypted bool) {
		b := newTestBuild(t, encrypted)
		b.add(0, 500)
		b.End(0)
		b.add(1, 500)
		b.clear(1)
		path := table.NewFilename(1, b.o.Database.Dir)
		data, err := os.ReadFile(path)
		testkit.Must(t, err)
		data[100] ^= 1
		testkit.Must(t, os.WriteFile(path, data, 0o600))
		if _, err := b.Finish(); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("Finish: %v", err)
		}
	})
}

// Streams that were cut do not hold more and more tables in memory, and Discard frees the rest.
func TestMemoryOfCutStreams(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, encrypted bool) {
		b := newTestBuild(t, encrypted)
		for shard := range cluster.Shard(3 * maxIdleRuns) {
			b.add(shard, 10, 2000)
		}
		if len(b.idle) > maxIdleRuns {
			t.Errorf("there are %d runs", len(b.idle))
		}
		b.Discard()
		b.Discard()
		if left := z.Allocators(); strings.Contains(left, "Builder") {
			t.Errorf("left are %s", left)
		}
		if _, err := b.Finish(); !errors.Is(err, errEnded) {
			t.Errorf("Finish: %v", err)
		}
	})
}
