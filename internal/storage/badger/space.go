package badger

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
)

// A disk that is really full ends the process, because Badger writes through memory maps. So the
// engine stops long before that, in steps. These depend on the free bytes, in multiples of
// Options.MinFree:
//
//	below 2     writes are refused; deletions are accepted, and make room
//	below 1     deletions are refused, too
//	below 3/4   entries no longer expire
//	below 1/2   nothing is committed any more: a replica that applies a log is Failed
//	below 1/4   compactions wait, because they need room before they free any

// space is what the engine knows about the disk.
type space struct {
	free  atomic.Int64 // free bytes
	taken atomic.Int64 // bytes that the directory takes
	full  atomic.Bool  // writes are refused
	empty atomic.Bool  // deletions are refused, too
}

const (
	// spaceEvery is how often the engine looks at the free bytes, even if nobody writes.
	spaceEvery = time.Second
	// takenEvery is the number of such looks from one measurement of the directory to the next.
	takenEvery = 30
)

// watchSpace keeps space up to date.
func (e *Engine) watchSpace() {
	t := time.NewTicker(spaceEvery)
	defer t.Stop()
	for n := 0; ; n++ {
		if n%takenEvery == 0 {
			e.measure()
		}
		if free, err := e.free(); err == nil {
			e.noteFree(free)
		}
		select {
		case <-t.C:
		case <-e.quit:
			return
		}
	}
}

// noteFree notes the free bytes. It logs when writes begin to be refused, and when that ends.
func (e *Engine) noteFree(free int64) {
	e.space.free.Store(free)
	if e.o.MinFree <= 0 {
		return
	}
	e.space.empty.Store(free < e.o.MinFree)
	limit := 2 * e.o.MinFree
	if e.space.full.Load() {
		limit += e.o.MinFree / 8 // so that it does not change all the time
	}
	full := free < limit
	switch was := e.space.full.Swap(full); {
	case full && !was:
		e.log.Warn("the disk is nearly full: writes are refused, deletions are taken; make room, or delete keys",
			"dir", e.o.Dir, "free", free, "kept_free", 2*e.o.MinFree)
	case was && !full:
		e.log.Info("the disk has room again", "dir", e.o.Dir, "free", free)
	}
}

// MayExpire implements storage.Durable.
func (e *Engine) MayExpire() bool { return e.needDisk(e.o.MinFree/4*3) == nil }

// checkDisk verifies that the disk has room for a sync. Committing what a log brings needs less.
func (e *Engine) checkDisk() error { return e.needDisk(e.o.MinFree) }

// needDisk returns an error if the disk has fewer than least bytes left.
func (e *Engine) needDisk(least int64) error {
	if e.o.MinFree < 0 {
		return nil
	}
	free, err := e.free()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is gone; bring it back and open the node again: %w",
			storage.ErrDisk, e.o.Dir, err)
	}
	if err != nil {
		return nil // this system does not say
	}
	e.noteFree(free)
	if free < least {
		return fmt.Errorf("%w: the disk of %s has only %d bytes left, %d are kept free; free some space and open the node again",
			storage.ErrDisk, e.o.Dir, free, least)
	}
	return nil
}

// glance is the committer's last look at the free bytes of the disk. A look before each commit took
// a twentieth of the processor time of writes of 1 KiB.
type glance struct {
	at      time.Time
	free    int64
	written int64 // since then
}

// glanceFor is how long one look suffices while there is plenty of room.
const glanceFor = 10 * time.Millisecond

// due reports whether the committer has to look before it writes that many bytes. What it writes
// between two looks is a small part of what is kept free. So is what others can write in such a
// short time.
func (g *glance) due(bytes, minFree int64) bool {
	g.written += bytes
	return g.free < 4*minFree || g.written > minFree/16 || time.Since(g.at) > glanceFor
}

// roomToCompact returns an error if the disk lacks room for a compaction, which writes its tables
// before it removes the old ones.
func (e *Engine) roomToCompact() error {
	if free, err := e.free(); err == nil && e.o.MinFree > 0 && free < e.o.MinFree/4 {
		return fmt.Errorf("%w: the disk of %s has only %d bytes left", storage.ErrDisk, e.o.Dir, free)
	}
	return nil
}

// diskRoom returns ErrFull if the disk has no room for a write, or, if bytes is 0, for a deletion.
func (e *Engine) diskRoom(bytes int) error {
	if bytes == 0 && e.space.empty.Load() {
		return fmt.Errorf("%w: the disk of %s has less than %d bytes left, too few even for deletions; free some",
			storage.ErrFull, e.o.Dir, e.o.MinFree)
	}
	if bytes > 0 && e.space.full.Load() {
		return fmt.Errorf("%w: the disk of %s has less than %d bytes left; free some, or delete keys",
			storage.ErrFull, e.o.Dir, 2*e.o.MinFree)
	}
	return nil
}

func (e *Engine) free() (int64, error) {
	if e.o.Hooks.Free != nil {
		return e.o.Hooks.Free()
	}
	return datadir.FreeBytes(e.dir.Path)
}

// measure adds up what the directory's files take on the disk. Their lengths would not do, because
// Badger makes files longer than their content.
func (e *Engine) measure() {
	sum := int64(0)
	_ = filepath.WalkDir(e.dir.Path, func(_ string, f fs.DirEntry, err error) error {
		if err != nil || f.IsDir() {
			return nil // it was removed meanwhile
		}
		if info, err := f.Info(); err == nil {
			sum += datadir.TakenBytes(info)
		}
		return nil
	})
	e.space.taken.Store(sum)
}
