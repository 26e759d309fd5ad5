package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Options configures a journal.
type Options struct {
	// Reached is a position that the journal is known to have had, from a witness outside it. If
	// the journal ends before, Open fails with storage.ErrDamaged and changes nothing. To accept
	// the loss, open it with zero.
	Reached Position
	// Prefill writes zeros ahead of the frames. A flush then seldom has to note a new length of the
	// file, which pays if each run is flushed.
	Prefill bool
	// SegmentBytes is the size from which on a segment takes no more frames. Zero: 8 MiB.
	SegmentBytes int64
	// Key encrypts the entries. nil: they are stored as they are.
	Key *crypt.Key
	// FS changes the files. nil: the operating system's.
	FS disk.FS
}

const (
	defaultSegmentBytes = 8 << 20
	// markBytes is about how far apart the positions are at which readers can begin.
	markBytes = 256 << 10
	// prefillBytes is how many zeros Prefill writes at most at a time.
	prefillBytes = 256 << 10
	// keptBuffer is the largest buffer that Append keeps for the next run.
	keptBuffer = 1 << 20
)

// Journal is an open journal. Append, Flush and Trim may run beside each other, but each only once
// at a time, and not beside Close. The other methods are safe for any concurrent use.
//
// After a write or a flush has failed, nobody knows what the files hold. Append and Flush then
// return that error until the journal is opened again.
type Journal struct {
	dir        string
	generation uint64
	o          Options

	// Only Append uses these.
	file   disk.File  // the newest segment; nil until this process has begun one
	key    *crypt.Key // its key
	filled int64      // its length
	buf    []byte

	mu       sync.Mutex // is not held during I/O
	segments []segment  // oldest first, and numbered without a gap
	marks    []Position // where readers can begin, in order; never empty
	end      Position
	open     []disk.File // the newest segment, and before it those that are not flushed yet
	named    uint64      // the names of the segments up to this one are flushed
	flushed  Position
	err      error
}

// segment is what Trim needs to know of a file.
type segment struct {
	number uint64
	made   int64 // in Unix seconds
	bytes  int64
}

func (j *Journal) path(number uint64) string {
	return filepath.Join(j.dir, fmt.Sprintf(nameFormat, j.generation, number))
}

// keyOf returns the key of a segment. It does not depend on the header, which may be damaged.
func (j *Journal) keyOf(number uint64) *crypt.Key {
	return j.o.Key.For(fmt.Sprintf(nameFormat, j.generation, number))
}

// Append writes a run, and returns the journal's new end. The run then survives the death of the
// process, and after a Flush also a loss of power.
func (j *Journal) Append(r Run) (Position, error) {
	j.mu.Lock()
	at, err := j.end, j.err
	j.mu.Unlock()
	switch {
	case err != nil:
		return at, err
	case !r.mayFollow(at.LSN, int64(len(r.Entries))):
		return at, fmt.Errorf("a run of %d bytes up to LSN %d cannot follow LSN %d",
			len(r.Entries), r.Last, at.LSN)
	case j.file == nil || at.Offset >= j.o.SegmentBytes:
		if at, err = j.beginSegment(at); err != nil {
			return at, j.fail(err)
		}
	}
	b, end := appendFrame(j.buf[:0], at, r, j.key)
	// Zeros that the next frame or two would use up save too few flushes to pay for themselves.
	if j.o.Prefill && end.Offset > j.filled && len(b) < prefillBytes/2 {
		b = append(b, make([]byte, max(0, min(prefillBytes, j.o.SegmentBytes-end.Offset)))...)
	}
	if cap(b) <= keptBuffer {
		j.buf = b
	}
	if _, err := j.file.WriteAt(b, at.Offset); err != nil {
		return at, j.fail(err)
	}
	j.filled = max(j.filled, at.Offset+int64(len(b)))

	j.mu.Lock()
	defer j.mu.Unlock()
	j.segments[len(j.segments)-1].bytes = j.filled
	j.advance(end)
	return end, nil
}

// beginSegment makes the segment that follows end, and returns the position of its first frame.
func (j *Journal) beginSegment(end Position) (Position, error) {
	f, err := j.o.FS.OpenFile(j.path(end.Segment+1), os.O_CREATE|os.O_EXCL|os.O_WRONLY)
	if err != nil {
		return end, err
	}
	j.key = j.keyOf(end.Segment + 1)
	b, h := appendHeader(nil, end, time.Now().Unix(), j.key)
	if _, err := f.WriteAt(b, 0); err != nil {
		return end, errors.Join(err, f.Close())
	}
	j.file, j.filled = f, headerSize

	j.mu.Lock()
	defer j.mu.Unlock()
	j.open = append(j.open, f)
	j.segments = append(j.segments, segment{h.start.Segment, h.made, headerSize})
	j.advance(h.start)
	return h.start, nil
}

// advance moves the end, and marks it if that is due. The caller holds mu, or is Open.
func (j *Journal) advance(end Position) {
	last := j.marks[len(j.marks)-1]
	j.end = end
	if last.Segment != end.Segment || end.Offset-last.Offset >= markBytes {
		j.marks = append(j.marks, end)
	}
}

// Flush makes all runs durable that were appended before the call. It returns their end, which may
// become the safe position. It does not hold up Append.
func (j *Journal) Flush() (Position, error) {
	j.mu.Lock()
	end := j.end
	files := slices.Clone(j.open)
	named := j.named
	flushed := j.flushed
	err := j.err
	j.mu.Unlock()
	if err != nil || end == flushed {
		return flushed, err
	}
	for _, f := range files {
		if err := FlushData(f); err != nil {
			return flushed, j.fail(err)
		}
	}
	if named < end.Segment {
		if err := j.o.FS.Sync(j.dir); disk.CouldNotOpen(err) {
			return flushed, err
		} else if err != nil {
			return flushed, j.fail(err)
		}
	}
	full := files[:len(files)-1]
	j.mu.Lock()
	j.open = j.open[len(full):]
	j.named = end.Segment
	j.flushed = end
	j.mu.Unlock()
	if err := closeAll(full); err != nil {
		return flushed, j.fail(err)
	}
	return end, nil
}

// fail notes the first failure of a write or a flush, and returns it.
func (j *Journal) fail(err error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.err == nil {
		j.err = fmt.Errorf("%w: write the journal in %s: %w", storage.ErrDisk, j.dir, err)
	}
	return j.err
}

// End returns the position after the last run.
func (j *Journal) End() Position {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.end
}

// Close closes the files. It does not flush them.
func (j *Journal) Close() error {
	j.mu.Lock()
	files := j.open
	j.open, j.err = nil, storage.ErrClosed
	j.mu.Unlock()
	return closeAll(files)
}

func closeAll(files []disk.File) (err error) {
	for _, f := range files {
		err = errors.Join(err, f.Close())
	}
	return err
}
