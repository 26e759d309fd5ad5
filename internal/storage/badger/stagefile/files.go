package stagefile

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// When a shard is cleared, the files of a build only note that. A file goes once all its shards are
// cleared. At the end, a table that has other shards too is written again without the cleared ones
// (split.go). Such a value log stays as it is: no key points to the cleared values. The
// engine's cleaner counts such a value as live until its key is written again, because the shard's
// second copy has the same version.

// file is a table or a value log of a build. The builder's lock protects all fields but id.
type file struct {
	id          uint64
	first, last cluster.Shard // it may have entries of these shards, and of those between them
	cleared     shardSet      // the shards whose entries in this file no longer count
	closed      bool          // its run has finished it
}

// clearedFlags returns the part of cleared that concerns the file's shards.
func (f *file) clearedFlags() []bool { return f.cleared[f.first : int(f.last)+1] }

// fileList is the tables or the value logs of a build.
type fileList struct {
	files  []*file
	lastID uint64
}

// clear notes that a shard's entries in the present files no longer count.
func (l *fileList) clear(shard cluster.Shard) {
	for _, f := range l.files {
		if f.first <= shard && shard <= f.last {
			f.cleared[shard] = true
		}
	}
}

// take removes the closed files that match from the list, and returns them.
func (l *fileList) take(matches func(*file) bool) (taken []*file) {
	l.files = slices.DeleteFunc(l.files, func(f *file) bool {
		if !f.closed || !matches(f) {
			return false
		}
		taken = append(taken, f)
		return true
	})
	return taken
}

func isAllCleared(f *file) bool { return !slices.Contains(f.clearedFlags(), false) }

func hasCleared(f *file) bool { return slices.Contains(f.clearedFlags(), true) }

// newFile adds a file that begins in a shard to a list.
func (b *Builder) newFile(l *fileList, shard cluster.Shard) *file {
	b.mu.Lock()
	defer b.mu.Unlock()
	l.lastID++
	f := &file{id: l.lastID, first: shard, last: shard}
	l.files = append(l.files, f)
	return f
}

// closed notes that a file is no longer written.
func (b *Builder) closed(f *file) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f.closed = true
}

func (b *Builder) tablePath(f *file) string { return table.NewFilename(f.id, b.o.Database.Dir) }

// removeCleared removes the files in which nothing counts any more.
func (b *Builder) removeCleared() (err error) {
	b.mu.Lock()
	tables, logs := b.tables.take(isAllCleared), b.logs.take(isAllCleared)
	b.mu.Unlock()
	for _, f := range tables {
		err = errors.Join(err, b.o.FS.Remove(b.tablePath(f)))
	}
	for _, f := range logs {
		err = errors.Join(err, b.o.FS.Remove(vlog.Path(b.o.Database.Dir, f.id)))
	}
	return err
}

// finishFiles makes a database of the files. All runs are finished, and no other goroutine uses
// the files any more.
func (b *Builder) finishFiles() error {
	if err := b.removeCleared(); err != nil {
		return err
	}
	for _, f := range b.tables.take(hasCleared) {
		if err := b.split(f); err != nil {
			return err
		}
	}
	if err := b.writeLastLog(); err != nil {
		return err
	}
	if err := b.writeManifest(); err != nil {
		return err
	}
	return b.o.FS.Sync(b.o.Database.Dir)
}

// writeLastLog adds an empty value log behind the others. When Badger opens a database, it reads
// all of the last log, and cuts it off at the first bad entry.
func (b *Builder) writeLastLog() error {
	if b.logs.lastID == 0 {
		return nil
	}
	log, err := vlog.Create(b.o.FS, b.o.Database.Dir, b.logs.lastID+1, b.o.DataKey)
	if err != nil {
		return err
	}
	return log.Finish()
}

// writeManifest lists all tables on the last level, where no compaction is due for them.
func (b *Builder) writeManifest() error {
	tables := map[uint64]badger.TableManifest{}
	for _, f := range b.tables.files {
		tables[f.id] = badger.TableManifest{
			Level: uint8(b.o.Database.MaxLevels - 1),
			KeyID: b.o.DataKey.GetKeyId(),
		}
	}
	data, err := guard.EncodeManifest(tables)
	if err != nil {
		return err
	}
	return b.writeFile(filepath.Join(b.o.Database.Dir, guard.ManifestFile), data)
}

// writeFile creates a file with that content, and flushes the content.
func (b *Builder) writeFile(path string, data []byte) error {
	f, err := b.o.FS.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
