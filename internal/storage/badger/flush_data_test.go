//go:build heavy

package badger

import (
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/internal/disk"
)

// dataFlushes counts how often only the data of a file is flushed.
type dataFlushes struct {
	disk.OS
	count atomic.Int64
}

func (f *dataFlushes) OpenFile(path string, flag int) (disk.File, error) {
	file, err := f.OS.OpenFile(path, flag)
	return dataFlushedFile{file, f}, err
}

type dataFlushedFile struct {
	disk.File
	fs *dataFlushes
}

func (f dataFlushedFile) FlushData() error {
	f.fs.count.Add(1)
	return f.Sync()
}

// The engine wraps its files to count steps. A commit must still get the cheaper kind of flush.
func TestCommitFlushesOnlyTheDataOfTheJournal(t *testing.T) {
	fs := &dataFlushes{}
	o := Options{Node: "node", MinFree: -1, Hooks: Hooks{FS: fs}}
	o.Sync.Mode = SyncAlways
	e, s := openTest(t, o), script{seed: 1, keys: 10}
	before := fs.count.Load()
	check(t, s.apply(e, 1))
	check(t, e.Flush(t.Context()))
	if fs.count.Load() == before {
		t.Error("the journal's file was not asked to flush only its data")
	}
}
