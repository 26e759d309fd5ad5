package guard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// verifyWorkers is how many tables are read at the same time.
const verifyWorkers = 2

// Tables checks the tables of a database.
type Tables struct {
	Dir string
	Key *pb.DataKey // nil if the database is not encrypted
	// Mended allows flipped bits to be corrected, if it is not nil. It is called for each table that
	// had some, perhaps by several goroutines at once.
	Mended func(what error)
}

// VerifyAll reads the tables of a closed database, and returns the highest version in them.
func (t Tables) VerifyAll(
	ctx context.Context, tables map[uint64]badger.TableManifest,
) (highest uint64, err error) {
	for id, m := range tables {
		if m.KeyID != t.Key.GetKeyId() {
			return 0, diskerr.Damaged("table %s has key %d, not %d",
				table.NewFilename(id, t.Dir), m.KeyID, t.Key.GetKeyId())
		}
	}
	ids := slices.Sorted(maps.Keys(tables))
	var next atomic.Int64
	var errs [verifyWorkers]error
	var highs [verifyWorkers]uint64
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for {
				i := int(next.Add(1)) - 1
				if i >= len(ids) {
					return
				}
				if errs[w] = ctx.Err(); errs[w] == nil {
					high := uint64(0)
					high, errs[w] = t.verify(ids[i], Keys{}, readWhole)
					highs[w] = max(highs[w], high)
				}
				if errs[w] != nil {
					next.Store(int64(len(ids))) // the others need not go on
					return
				}
			}
		})
	}
	wg.Wait()
	return slices.Max(highs[:]), errors.Join(errs[:]...)
}

// Verify checks the blocks of one table that may have some of the keys. If the file is missing, the
// error also matches fs.ErrNotExist.
func (t Tables) Verify(id uint64, keys Keys) error {
	_, err := t.verify(id, keys, mapped.Read)
	return err
}

// readWhole is mapped.Read without a map, so that a fault of the disk comes with its cause.
func readWhole(path string, f func([]byte) error) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return f(data)
}

func (t Tables) verify(
	id uint64, keys Keys, read func(string, func([]byte) error) error,
) (highest uint64, err error) {
	var damage error
	path := table.NewFilename(id, t.Dir)
	err = read(path, func(data []byte) error {
		highest, damage = verifyBlocks(data, t.Key, keys)
		return nil
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0, diskerr.Damaged("table %s is missing: %w", path, fs.ErrNotExist)
	case err != nil:
		return 0, fmt.Errorf("read a table: %w", diskerr.Explain(path, err))
	case damage == nil:
		return highest, nil
	case t.Mended == nil || !mend(path, t.Key):
		return 0, diskerr.Damaged("table %s: %w", path, damage)
	}
	t.Mended(fmt.Errorf("%w: a flipped bit in %s was corrected; check the disk",
		storage.ErrDamaged, path))
	return Tables{Dir: t.Dir, Key: t.Key}.verify(id, keys, read)
}
