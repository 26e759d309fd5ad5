package badger

import (
	"sync/atomic"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/journal"
)

// Steps implements storage.Durable.
func (e *Engine) Steps() uint64 { return e.stalls.Steps.Load() }

// countedFS counts each flush as a step. Close flushes the files of the base one by one.
type countedFS struct {
	disk.FS
	steps *atomic.Uint64
}

func (f countedFS) Sync(path string) error {
	defer f.steps.Add(1)
	return f.FS.Sync(path)
}

func (f countedFS) OpenFile(path string, flag int) (disk.File, error) {
	file, err := f.FS.OpenFile(path, flag)
	if err != nil {
		return nil, err
	}
	return countedFile{file, f.steps}, nil
}

type countedFile struct {
	disk.File
	steps *atomic.Uint64
}

func (f countedFile) Sync() error {
	defer f.steps.Add(1)
	return f.File.Sync()
}

// FlushData implements journal.DataFlusher.
func (f countedFile) FlushData() error {
	defer f.steps.Add(1)
	return journal.FlushData(f.File)
}
