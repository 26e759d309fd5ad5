package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/internal/storage"
)

// This file follows the free space on a node's disk.
//
// A disk that is really full ends the process, because Badger writes through memory maps. So the
// engine stops long before that, in steps. These depend on the free bytes, in multiples of
// Options.MinFree:
//
//	below 2     writes are refused; deletions are accepted, and free space
//	below 1     deletions are refused, too
//	below 3/4   entries no longer expire
//	below 1/2   nothing is committed any more: a replica that applies a log is Failed. An
//	            entry of more than a MiB needs twice its size on top
//	below 1/4   compactions wait, because they need space before they free any

// Space is what the engine knows about the disk.
type Space struct {
	dir     string // as the options name it, for messages
	path    string // absolute
	minFree int64  // negative: not checked
	log     hclog.Logger
	hook    func() (int64, error) // instead of the disk's free bytes; may be nil

	Free      atomic.Int64 // free bytes
	Taken     atomic.Int64 // bytes that the directory takes
	Full      atomic.Bool  // writes are refused
	exhausted atomic.Bool  // deletions are refused, too
}

// NewSpace returns the monitor of the disk that has path. Messages call that directory dir. Tests
// may pass free, which stands in for the disk.
func NewSpace(
	dir, path string, minFree int64, log hclog.Logger, free func() (int64, error),
) *Space {
	return &Space{dir: dir, path: path, minFree: minFree, log: log, hook: free}
}

const (
	// SpaceEvery is how often the engine looks at the free bytes, even if nobody writes.
	SpaceEvery = time.Second
	// takenEvery is the number of such looks between two measurements of the directory, at most.
	takenEvery = 30
)

// Run keeps space up to date.
func (s *Space) Run(quit <-chan struct{}) {
	t := time.NewTicker(SpaceEvery)
	defer t.Stop()
	var freeThen int64 // at the last measurement
	for n := 0; ; n++ {
		if free, err := s.ReadFree(); err == nil {
			s.noteFree(free)
		}
		// A directory that may have changed by a tenth does not wait for its turn.
		free := s.Free.Load()
		change := max(free-freeThen, freeThen-free)
		if n%takenEvery == 0 || change > s.Taken.Load()/10 {
			s.measure()
			freeThen = free
		}
		select {
		case <-t.C:
		case <-quit:
			return
		}
	}
}

// noteFree notes the free bytes. It logs when writes begin to be refused, and when that ends.
func (s *Space) noteFree(free int64) {
	s.Free.Store(free)
	if s.minFree <= 0 {
		return
	}
	s.exhausted.Store(free < s.minFree)
	limit := 2 * s.minFree
	if s.Full.Load() {
		limit += s.minFree / 8 // so that it does not change all the time
	}
	full := free < limit
	switch was := s.Full.Swap(full); {
	case full && !was:
		s.log.Warn("the disk is nearly full: writes are refused, deletions are taken; free some "+
			"space, or delete keys",
			"dir", s.dir, "free", free, "kept_free", 2*s.minFree)
	case was && !full:
		s.log.Info("the disk has space again", "dir", s.dir, "free", free)
	}
}

// Need returns an error if the disk has fewer than least bytes left.
func (s *Space) Need(least int64) error {
	if s.minFree < 0 {
		return nil
	}
	free, err := s.ReadFree()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is gone; bring it back: %w",
			storage.ErrDisk, s.dir, err)
	}
	if err != nil {
		return nil // this system does not say
	}
	s.noteFree(free)
	if free < least {
		return fmt.Errorf("%w: the disk of %s has only %d bytes left, %d are kept free; free "+
			"some space",
			storage.ErrDisk, s.dir, free, least)
	}
	return nil
}

// SpaceSample is the committer's last look at the free bytes of the disk. A look before each commit
// took a twentieth of the processor time of writes of 1 KiB.
type SpaceSample struct {
	At      time.Time
	Free    int64
	written int64 // since then
}

// sampleFor is how long one look suffices while there is plenty of space.
const sampleFor = 10 * time.Millisecond

// Due reports whether the committer has to look before it writes that many bytes. What it writes
// between two looks is a small part of what is kept free. So is what others can write in such a
// short time.
func (g *SpaceSample) Due(bytes, minFree int64) bool {
	g.written += bytes
	return g.Free < 4*minFree || g.written > minFree/16 || time.Since(g.At) > sampleFor
}

// CheckCompaction returns an error if the disk lacks space for a compaction, which writes its
// tables before it removes the old ones.
func (s *Space) CheckCompaction() error {
	if free, err := s.ReadFree(); err == nil && s.minFree > 0 && free < s.minFree/4 {
		return fmt.Errorf("%w: the disk of %s has only %d bytes left", storage.ErrDisk, s.dir, free)
	}
	return nil
}

// CheckWrite returns ErrFull if the disk has no space for a write, or, if bytes is 0, for a
// deletion.
func (s *Space) CheckWrite(bytes int) error {
	if bytes == 0 && s.exhausted.Load() {
		return fmt.Errorf("%w: the disk of %s has less than %d bytes left, too few even for "+
			"deletions; free some",
			storage.ErrFull, s.dir, s.minFree)
	}
	if bytes > 0 && s.Full.Load() {
		return fmt.Errorf("%w: the disk of %s has less than %d bytes left; free some, or delete "+
			"keys",
			storage.ErrFull, s.dir, 2*s.minFree)
	}
	return nil
}

// ReadFree asks the disk for its free bytes.
func (s *Space) ReadFree() (int64, error) {
	if s.hook != nil {
		return s.hook()
	}
	return FreeBytes(s.path)
}

// measure adds up what the directory's files take on the disk. Their lengths would not do, because
// Badger makes files longer than their content.
func (s *Space) measure() {
	sum := int64(0)
	// Unlike filepath.WalkDir, this follows a path that is itself a symbolic link.
	_ = fs.WalkDir(os.DirFS(s.path), ".", func(_ string, f fs.DirEntry, err error) error {
		if err != nil || f.IsDir() {
			return nil // it was removed meanwhile
		}
		if info, err := f.Info(); err == nil {
			sum += TakenBytes(info)
		}
		return nil
	})
	s.Taken.Store(sum)
}
