//go:build heavy

package badger

import (
	"context"
	"os"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/cache"
)

// openCheap is Open for tests that are neither about Badger's sizes nor about real flushes. Most
// of what it costs to open and close a small database goes into these two. Hooks that the test
// has set stay. Without a Cache, the engine has none, so that reads show what the database holds.
func openCheap(ctx context.Context, o Options) (*Engine, error) {
	if o.Hooks.Badger == nil {
		o.Hooks.Badger = smallSizes
	}
	if o.Cache == nil {
		o.Cache = cache.NewBudget(-1)
	}
	if o.Hooks.FS == nil {
		o.Hooks.FS = unflushed{}
	}
	return Open(ctx, keyed(o))
}

// smallSizes shrinks what Badger allocates for each database and each table. The memtable still
// holds all that a script writes, so no table appears while a test copies the directory.
func smallSizes(o badger.Options) badger.Options {
	return o.WithMemTableSize(4 << 20).WithBaseTableSize(o.BaseTableSize / 16).
		WithNumLevelZeroTables(4)
}

// realSizes keeps the sizes that users get.
var realSizes = Hooks{Badger: func(o badger.Options) badger.Options { return o }}

// unflushed is a disk that skips flushes. No test can tell, because the kernel keeps running.
type unflushed struct{ disk.OS }

// Sync still opens the file, so that it fails if the file or a descriptor is missing.
func (unflushed) Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

func (d unflushed) OpenFile(path string, flag int) (disk.File, error) {
	f, err := d.OS.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	return unflushedFile{f}, nil
}

type unflushedFile struct{ disk.File }

func (unflushedFile) Sync() error { return nil }
