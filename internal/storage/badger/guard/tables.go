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

	// The following fields are for VerifyAll.

	// Of a table without versions above Old, only the blocks that may have OfOld are verified.
	Old   uint64
	OfOld Keys
	// Progress gets the bytes that are done after each table, if it is not nil.
	Progress func(done, total int64)
}

// Size returns the bytes of those tables whose files exist.
func (t Tables) Size(tables map[uint64]badger.TableManifest) (bytes int64) {
	for id := range tables {
		bytes += t.size(id)
	}
	return bytes
}

func (t Tables) size(id uint64) int64 {
	info, err := os.Stat(table.NewFilename(id, t.Dir))
	if err != nil {
		return 0
	}
	return info.Size()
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
	total := t.Size(tables)
	var next, done atomic.Int64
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
					high, errs[w] = t.verifyClosed(ids[i])
					highs[w] = max(highs[w], high)
				}
				if t.Progress != nil {
					t.Progress(done.Add(t.size(ids[i])), total)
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

func (t Tables) verifyClosed(id uint64) (highest uint64, err error) {
	if t.Old > 0 {
		if highest, err = t.verify(id, t.OfOld, mapped.Read); err != nil || highest <= t.Old {
			return highest, err
		}
	}
	return t.verify(id, Keys{}, readWhole)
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
