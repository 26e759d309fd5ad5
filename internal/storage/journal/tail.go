package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"slices"
	"sort"
	"syscall"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// ErrGone says that the journal no longer has the entries that a reader asks for.
var ErrGone = errors.New("the journal does not reach back so far")

// Floor returns the LSN before the oldest entry that can be read.
func (j *Journal) Floor() cluster.LSN {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.marks[0].LSN
}

// Runs yields the runs that have entries above after, until it has reached the journal's end. The
// first one may also have earlier entries. A run's entries are valid until the next one is yielded.
//
// An error ends the sequence. It is ErrGone if the entries were trimmed. If it matches
// storage.ErrDamaged, the floor has risen past the damage. An owner whose safe position is now
// below the floor needs a new one.
func (j *Journal) Runs(after cluster.LSN) iter.Seq2[Run, error] {
	return func(yield func(Run, error) bool) {
		r := reader{j: j}
		defer r.close()
		for {
			run, ok, err := r.next(after)
			if err != nil {
				yield(Run{}, err)
			}
			if !ok || run.Last > after && !yield(run, nil) {
				return
			}
			after = max(after, run.Last)
		}
	}
}

// reader is where a call of Runs stands.
type reader struct {
	j    *Journal
	at   Position
	file segmentFile // of at.Segment; its File is nil before the first frame
}

func (r *reader) close() {
	if r.file.File != nil {
		_ = r.file.Close() // it was only read
	}
	r.file = segmentFile{buf: r.file.buf, window: r.file.window[:0]}
}

// next reads the next frame on the way to the entries above after. ok is false at the end.
func (r *reader) next(after cluster.LSN) (run Run, ok bool, err error) {
	mark, more, err := r.j.markFor(after)
	if !more {
		return Run{}, false, err
	}
	if r.file.File == nil || mark.Segment != r.at.Segment {
		r.close()
		r.at = mark
	}
	// A reader that would fail here again and again must learn to go without this part.
	run, err = r.read()
	if err != nil && !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
		err = r.j.cutAt(r.at)
	} else if err == nil && r.at.Offset-mark.Offset >= markBytes {
		r.j.addMark(r.at)
	}
	return run, err == nil, err
}

// read reads the frame at which the reader stands, and moves past it.
func (r *reader) read() (run Run, err error) {
	if r.file.File == nil {
		if r.file.File, err = os.Open(r.j.path(r.at.Segment)); err != nil {
			return run, err
		}
		r.file.key = r.j.keyOf(r.at.Segment)
	}
	run, r.at, err = r.file.frame(r.at)
	return run, err
}

// addMark marks a position that a reader has passed. Open marks only where the tail's segments
// begin, and each reader would have to start there.
func (j *Journal) addMark(at Position) {
	j.mu.Lock()
	defer j.mu.Unlock()
	i := j.marksUpTo(at.LSN)
	if i > 0 && j.marks[i-1].Segment == at.Segment && at.Offset-j.marks[i-1].Offset >= markBytes {
		j.marks = slices.Insert(j.marks, i, at)
	}
}

// markFor returns the last mark before the entries above after, if the journal has any of those.
func (j *Journal) markFor(after cluster.LSN) (mark Position, more bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	i := j.marksUpTo(after)
	if i == 0 {
		return Position{}, false, ErrGone
	}
	return j.marks[i-1], after < j.end.LSN, nil
}

// marksUpTo counts the marks that have no later entry before them than lsn. The caller holds mu.
func (j *Journal) marksUpTo(lsn cluster.LSN) int {
	return sort.Search(len(j.marks), func(i int) bool { return j.marks[i].LSN > lsn })
}

// cutAt raises the floor past a frame that cannot be read, and returns the reader's error.
func (j *Journal) cutAt(at Position) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	i := j.marksUpTo(at.LSN)
	if i == 0 {
		return ErrGone // Trim has removed the file meanwhile
	}
	if j.marks = j.marks[i:]; len(j.marks) == 0 {
		j.marks = []Position{j.end}
	}
	return j.brokenAt(at)
}

func (j *Journal) brokenAt(at Position) error {
	return fmt.Errorf("%w: %s has no whole frame at offset %d",
		storage.ErrDamaged, j.path(at.Segment), at.Offset)
}

// Trim removes the oldest segments while the journal takes more than keep bytes or has many small
// segments, and those whose runs were all written before since. It never removes the segment of the
// safe position, which the owner must have recorded.
func (j *Journal) Trim(safe Position, keep int64, since time.Time) error {
	for {
		number, ok := j.giveUpOldest(safe, keep, since)
		if !ok {
			return nil
		}
		// A loss of power may bring the file back. It is then a part of the tail, or Open removes
		// it.
		if err := j.o.FS.Remove(j.path(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: trim the journal: %w", storage.ErrDisk, err)
		}
		j.mu.Lock()
		j.segments = j.segments[1:]
		j.mu.Unlock()
	}
}

// giveUpOldest takes the oldest segment from the readers, if Trim is to remove it.
func (j *Journal) giveUpOldest(safe Position, keep int64, since time.Time) (uint64, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if safe.Generation != j.generation || len(j.segments) < 2 {
		return 0, false
	}
	oldest, next := j.segments[0].number, j.segments[1]
	unread := j.marks[0].Segment > oldest
	if oldest >= safe.Segment || !unread && !j.exceeds(keep) && next.made >= since.Unix() {
		return 0, false
	}
	j.marks = j.marks[slices.IndexFunc(j.marks, func(m Position) bool {
		return m.Segment > oldest
	}):]
	return oldest, true
}

// spareSegments is how many segments a journal may have beyond those that its bytes would fill. Each
// start begins a new one.
const spareSegments = 16

func (j *Journal) exceeds(keep int64) bool {
	bytes := j.bytes()
	return bytes > keep || int64(len(j.segments)) > bytes/j.o.SegmentBytes+spareSegments
}

// Bytes returns the size of the journal's files.
func (j *Journal) Bytes() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.bytes()
}

func (j *Journal) bytes() (sum int64) {
	for _, s := range j.segments {
		sum += s.bytes
	}
	return sum
}
