package checkpoint

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/packed"
)

// Summary says what a backup is of, and how large it is. While the backup is being read, it holds
// what is known so far.
type Summary struct {
	Cluster string
	History cluster.History
	// Since is 0 for a full backup. Otherwise the backup is incremental, and goes on top of a store
	// that is at this LSN or above.
	Since cluster.LSN
	LSN   cluster.LSN     // the backup holds the group's history up to here
	Slots cluster.SlotSet // that the group held
	// Entries and Bytes are estimates from the beginning of the backup; -1 means not known. Totals
	// has the actual numbers.
	Entries, Bytes int64
	Totals         Totals // of the finished shards
	Sections       int
	Size           int64 // number of bytes that were read from the file
	Complete       bool  // the end was reached, and everything matches
	Exact          bool  // it goes only on top of a store that is at Since, and not above
}

// Version returns the point in the group's history at which the backup was made. A later backup can
// be incremental to it.
func (s Summary) Version() cluster.Version {
	r, ok := s.History.At(s.LSN)
	if !ok && len(s.History.Reigns) > 0 {
		r = s.History.Reigns[0] // nothing was written in the first term yet
	}
	return cluster.NewVersion(s.History.GroupOf(r), r.Epoch, s.LSN)
}

// FileError says where in a file something is wrong. Err says what is wrong. It matches
// ErrCheckpoint, unless the file could not be read.
type FileError struct {
	Offset  int64 // in bytes, of the section in which the fault was found
	Section int   // number of that section, from 0
	Err     error
}

func (e *FileError) Error() string {
	return fmt.Sprintf("at byte %d, section %d: %v", e.Offset, e.Section, e.Err)
}

// Unwrap returns what is wrong.
func (e *FileError) Unwrap() error { return e.Err }

// BackupReader reads a backup file, and checks everything except the records themselves. It checks
// what [Reader] does. It also checks that the file is a backup, is whole, and holds nothing else. A
// BackupReader is for one goroutine.
type BackupReader struct {
	in      counter
	r       *Reader
	sum     Summary
	shards  int // number of shards that have begun
	slotted bool
	err     error
}

// counter counts the bytes that were taken from a buffer, not those that were read ahead.
type counter struct {
	r *bufio.Reader
	n int64
}

func (c *counter) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n += int64(n)
	return n, err
}

// unpacked gives the faults of a packed file the errors of this package.
type unpacked struct{ r io.Reader }

func (u unpacked) Read(b []byte) (int, error) {
	n, err := u.r.Read(b)
	switch {
	case errors.Is(err, packed.ErrDamaged):
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, packed.ErrWindow):
		err = fmt.Errorf("%w: %w", ErrLimit, err)
	case err == packed.ErrKey: //nolint:errorlint // a wrong key of the caller's reader is no fault
		err = fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return n, err
}

// NewBackupReader returns a reader for the backup in r, which it reads to the end. The backup may
// be compressed with zstd. Sizes and offsets are then those of its content. The reader ignores
// Limits.Tag, because files may have any tag.
func NewBackupReader(r io.Reader, l Limits) *BackupReader {
	l.AnyTag = true
	b := &BackupReader{in: counter{r: bufio.NewReaderSize(unpacked{packed.Open(r, nil)}, 64<<10)}}
	b.r = NewReader(NewFileSource(&b.in, l), l)
	return b
}

// Summary returns what is known so far.
func (b *BackupReader) Summary() Summary {
	s := b.sum
	s.Size, s.Sections = b.in.n, int(b.r.number)
	return s
}

// Next returns the next section. It returns io.EOF when the backup is whole and the file ends
// there. Any other error is a *FileError, and final.
func (b *BackupReader) Next() (Section, error) {
	if b.err != nil {
		return Section{}, b.err
	}
	at, number := b.in.n, int(b.r.number)
	s, err := b.r.Next()
	if errors.Is(err, io.EOF) { // only after a valid end
		if err = b.end(); err == nil {
			b.sum.Complete, b.err = true, io.EOF
			return Section{}, io.EOF
		}
	} else if err == nil {
		err = b.check(&s)
	}
	if err != nil {
		b.err = &FileError{Offset: at, Section: number, Err: err}
		return Section{}, b.err
	}
	return s, nil
}

// end verifies that nothing follows. Of two backups in one file, only the first would be restored.
func (b *BackupReader) end() error {
	switch _, err := b.in.r.ReadByte(); {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: something follows the end of the backup; each backup is a file of its own", ErrCorrupt)
}

// check verifies that a section meets the conditions of a backup.
func (b *BackupReader) check(s *Section) error {
	switch s.Kind {
	case HeaderSection:
		h := &s.Header
		b.sum.Cluster = h.Cluster
		b.sum.History = h.History
		b.sum.Since = h.Since
		b.sum.Bytes = h.Bytes
		b.sum.Entries = h.Entries
		b.sum.Exact = h.Exact
		if len(h.Shards) == 0 || h.Since == 0 && len(h.Shards) != cluster.NumShards ||
			len(h.History.Reigns) == 0 {
			return fmt.Errorf("%w: it is of %d shards and %d terms", ErrNotBackup, len(h.Shards),
				len(h.History.Reigns))
		}
	case SlotsSection:
		b.sum.Slots, b.slotted = s.Slots, true
	case ShardSection:
		return b.checkShard(&s.Shard)
	case ShardEndSection:
		b.sum.Totals = b.r.total.totals()
	}
	return nil
}

func (b *BackupReader) checkShard(h *ShardHeader) error {
	b.shards++
	if b.shards == 1 {
		b.sum.LSN = h.LSN
	}
	kind, above := Full, cluster.LSN(0)
	if b.sum.Since > 0 && h.Kind == Delta {
		kind, above = Delta, b.sum.Since
	}
	switch {
	case !b.slotted:
		return fmt.Errorf("%w: it does not say which slots the group held", ErrNotBackup)
	case h.LSN != b.sum.LSN:
		return fmt.Errorf("%w: shard %d is at LSN %d, the first one at %d", ErrNotBackup, h.Shard, h.LSN, b.sum.LSN)
	case h.Kind != kind || h.Above != above || h.LSN < b.sum.Since || h.Resume:
		return fmt.Errorf("%w: shard %d is %s from LSN %d to %d, in a backup since %d", ErrNotBackup, h.Shard, h.Kind, h.Above, h.LSN, b.sum.Since)
	}
	return nil
}

// Verify reads a backup to its end, and returns what it is of. If the error is nil, the backup is
// whole: every byte is what was written. Verify keeps none of the content. An error is a
// *FileError. The summary then says how far the backup was good.
//
// Verify checks the file, not the records in it. The store that restores them checks that they
// decode and belong to their shards. If they do not, it restores nothing.
func Verify(r io.Reader, l Limits) (Summary, error) {
	b := NewBackupReader(r, l)
	for {
		_, err := b.Next()
		if b.sum.Complete {
			return b.Summary(), nil
		} else if err != nil {
			return b.Summary(), err
		}
	}
}
