package stagefile

import (
	"errors"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// split replaces a table by tables without the entries of its cleared shards. No new table reaches
// across a cleared shard, because other tables may have that shard by now.
func (b *Builder) split(f *file) error {
	r := &run{b: b, shard: f.first}
	defer r.abandon()
	err := b.readTable(f, func(key []byte, v y.ValueStruct) error {
		shard := layout.SlotOf(key).Shard()
		if f.cleared[shard] {
			return nil
		}
		if slices.Contains(f.cleared[r.shard:shard], true) {
			if err := r.finishTable(); err != nil {
				return err
			}
		}
		if shard != r.shard {
			b.mu.Lock()
			r.moveTo(shard)
			b.mu.Unlock()
		}
		return r.addToTable(key, v)
	})
	if err != nil {
		return err
	}
	if err := r.finish(); err != nil {
		return err
	}
	return b.o.FS.Remove(b.tablePath(f))
}

// readTable verifies a table, and calls visit with each entry. The keys end with their versions.
func (b *Builder) readTable(f *file, visit func(key []byte, v y.ValueStruct) error) (err error) {
	// Badger would end the process on some damage.
	err = guard.Tables{Dir: b.o.Database.Dir, Key: b.o.DataKey}.Verify(f.id, guard.Keys{})
	if err != nil {
		return err
	}
	data, err := os.ReadFile(b.tablePath(f))
	if err != nil {
		return err
	}
	o := b.tableOptions()
	o.ChkMode = options.OnBlockRead
	// Badger needs a cache for the index of an encrypted table.
	o.IndexCache, err = ristretto.NewCache(&ristretto.Config[uint64, *fb.TableIndex]{
		NumCounters: 16, MaxCost: 2 * TableSize, BufferItems: 1,
	})
	if err != nil {
		return err
	}
	defer o.IndexCache.Close()
	t, err := table.OpenInMemoryTable(data, f.id, &o)
	if err != nil {
		return err
	}
	it := t.NewIterator(table.NOCACHE)
	defer func() { err = errors.Join(err, it.Close()) }()
	missing := t.KeyCount()
	o.IndexCache.Wait()
	for it.Rewind(); it.Valid(); it.Next() {
		missing--
		if err := visit(it.Key(), it.Value()); err != nil {
			return err
		}
	}
	if missing != 0 { // the iterator ends at a bad block without an error
		return diskerr.Damaged("table %s cannot be read to its end", b.tablePath(f))
	}
	return nil
}
