package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Open opens the journal in a directory, which may have other files too. It verifies what follows
// the safe position, and reads only the headers of the tail. All that the journal holds afterwards
// is flushed. Segments that are no part of it are removed.
func Open(dir string, safe Position, o Options) (*Journal, error) {
	o.SegmentBytes = cmp.Or(o.SegmentBytes, defaultSegmentBytes)
	if o.FS == nil {
		o.FS = disk.OS{}
	}
	j := &Journal{dir: dir, generation: safe.Generation, o: o, marks: []Position{safe}, end: safe}
	err := j.findTail(safe)
	if err == nil {
		err = j.findEnd(math.MaxUint64)
	}
	if err == nil && j.end.Before(o.Reached) {
		err = fmt.Errorf("%w: it ends at LSN %d, before its last frame at %d",
			storage.ErrDamaged, j.end.LSN, o.Reached.LSN)
	}
	if err == nil {
		err = j.tidy(safe)
	}
	if err != nil {
		return nil, fmt.Errorf("open the journal in %s: %w", dir, err)
	}
	j.named, j.flushed = j.end.Segment, j.end
	return j, nil
}

// Seek follows the chain from a position, and returns the first position at or after an LSN. If the
// chain ends before that, it returns its end. It changes nothing.
func Seek(dir string, from Position, lsn cluster.LSN, key *crypt.Key) (Position, error) {
	j := &Journal{dir: dir, generation: from.Generation, o: Options{Key: key},
		marks: []Position{from}, end: from}
	if err := j.findEnd(lsn); err != nil {
		return from, fmt.Errorf("read the journal in %s: %w", dir, err)
	}
	return j.end, nil
}

// isMissing reports whether an error says that the chain has no more links. Any other error says
// nothing about what the files hold.
func isMissing(err error) bool { return errors.Is(err, errBreak) || errors.Is(err, fs.ErrNotExist) }

// inspect reads the header of a segment. It describes the file even if the header is damaged.
func (j *Journal) inspect(number uint64) (segment, header, error) {
	f, err := os.Open(j.path(number))
	if err != nil {
		return segment{}, header{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return segment{}, header{}, err
	}
	h, err := (&segmentFile{File: f, key: j.keyOf(number)}).header(j.generation, number)
	return segment{number, h.made, info.Size()}, h, err
}

// findTail lists the segment of the safe position, and those before it back to the first that is
// missing or damaged.
func (j *Journal) findTail(safe Position) error {
	for number := safe.Segment; number > 0; number-- {
		s, h, err := j.inspect(number)
		if err == nil || number == safe.Segment && errors.Is(err, errBreak) {
			j.segments = append(j.segments, s) // what follows the safe position needs no header
		}
		if isMissing(err) || number < safe.Segment && errors.Is(err, syscall.EIO) {
			break
		} else if err != nil {
			return err
		}
		j.marks = append(j.marks, h.start)
	}
	slices.Reverse(j.segments)
	slices.Reverse(j.marks)
	return nil
}

// findEnd follows the chain from the safe position for as long as it is whole, or until it reaches
// an LSN.
func (j *Journal) findEnd(until cluster.LSN) error {
	for j.end.LSN < until {
		if err := j.passFrames(until); !isMissing(err) {
			return err
		}
		s, h, err := j.inspect(j.end.Segment + 1)
		if isMissing(err) || err == nil && !h.follows(j.end) {
			return nil
		} else if err != nil {
			return err
		}
		j.segments = append(j.segments, s)
		j.advance(h.start)
	}
	return nil
}

// passFrames moves the end over the frames of its segment. It returns why there are no more, or nil
// when it reaches an LSN.
func (j *Journal) passFrames(until cluster.LSN) error {
	file, err := os.Open(j.path(j.end.Segment))
	if err != nil {
		return err
	}
	defer file.Close()
	for f := (segmentFile{File: file, key: j.keyOf(j.end.Segment)}); j.end.LSN < until; {
		_, end, err := f.frame(j.end)
		if err != nil {
			return err
		}
		j.advance(end)
	}
	return nil
}

// tidy flushes what a killed process has left to the operating system, and removes the segments
// that are no part of the journal. They must not come back, because their numbers are used again.
func (j *Journal) tidy(safe Position) error {
	kept := map[string]bool{}
	for _, s := range j.segments {
		path := j.path(s.number)
		kept[path] = true
		if s.number < safe.Segment {
			continue
		}
		from := int64(0)
		if s.number == safe.Segment {
			from = safe.Offset
		}
		if err := j.writeAgain(path, from, s.bytes); err != nil {
			return err
		}
	}
	files, err := os.ReadDir(j.dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		path := filepath.Join(j.dir, f.Name())
		if filepath.Ext(path) == filepath.Ext(nameFormat) && !kept[path] {
			if err := j.o.FS.Remove(path); err != nil {
				return err
			}
		}
	}
	return j.o.FS.Sync(j.dir)
}

// writeAgain writes a part of a file as it is, and flushes it. A flush alone would not do. After
// one that has failed, Linux may still show the bytes from its cache, and take them for flushed.
func (j *Journal) writeAgain(path string, from, to int64) error {
	f, err := j.o.FS.OpenFile(path, os.O_RDWR)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(f, from), io.NewSectionReader(f, from, max(0, to-from)))
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// LastGeneration returns the highest generation of which a directory has a segment, or zero.
func LastGeneration(dir string) (last uint64, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		var generation, number uint64
		if _, err := fmt.Sscanf(f.Name(), nameFormat, &generation, &number); err == nil {
			last = max(last, generation)
		}
	}
	return last, err
}

// Behind yields all runs and notes from a position up to the end, for recovery. Nothing may be
// appended meanwhile. A run's entries are valid until the next one is yielded.
func (j *Journal) Behind(at Position) iter.Seq2[Run, error] {
	return func(yield func(Run, error) bool) {
		r := reader{j: j, at: at}
		defer r.close()
		for r.at != j.End() {
			run, err := r.read()
			if isMissing(err) && r.at.Segment < j.End().Segment {
				var h header
				if _, h, err = j.inspect(r.at.Segment + 1); err == nil && h.follows(r.at) {
					r.close()
					r.at = h.start
					continue
				}
				err = cmp.Or(err, errBreak)
			}
			if isMissing(err) {
				err = j.brokenAt(r.at)
			}
			if !yield(run, err) || err != nil {
				return
			}
		}
	}
}
