package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/crypt"
)

const (
	plainFormat, sealedFormat = 1, 2

	headerSize = 1 + 8 + 8 + 8 + 4 + 8 + 4
	frameSize  = 4 + 4 + 8 + len(cluster.GroupID{}) + 8 + 8 // without the entries
	nameFormat = "%016x-%010d.journal"

	// MaxRun is the most bytes of entries that a run may have.
	MaxRun = 1 << 30
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	le         = binary.LittleEndian

	// errBreak says that the chain of checksums ends here.
	errBreak = errors.New("no whole frame")
)

// Run is a row of whole log entries, which are written together.
type Run struct {
	Entries []byte
	Last    cluster.LSN         // of the last entry
	Point   storage.CommitPoint // as the node knew it when it wrote the run
}

// mayFollow reports whether a run with so many bytes may come after an LSN.
func (r Run) mayFollow(lsn cluster.LSN, length int64) bool {
	return length <= MaxRun && (r.Last > lsn || r.Last == lsn && length > 0)
}

// Position is a place between two frames.
type Position struct {
	Generation uint64
	Segment    uint64 // 0: before the first segment
	Offset     int64
	Sum        uint32      // the checksum before it
	LSN        cluster.LSN // of the entry before it
}

// Before reports whether p comes before q. Generations count upwards.
func (p Position) Before(q Position) bool {
	return cmp.Or(cmp.Compare(p.Generation, q.Generation), cmp.Compare(p.Segment, q.Segment),
		cmp.Compare(p.Offset, q.Offset)) < 0
}

// Start returns the position at which a generation begins, whose first entry comes after lsn. A
// directory must not have had that generation before.
func Start(generation uint64, lsn cluster.LSN) Position {
	return Position{Generation: generation, LSN: lsn}
}

// header is the beginning of a segment.
type header struct {
	start  Position // of its first frame
	before uint32   // the last checksum of the segment before
	made   int64
}

// follows reports whether the segment goes on where an earlier one ends.
func (h header) follows(end Position) bool {
	return h.start.Segment == end.Segment+1 && h.start.LSN == end.LSN && h.before == end.Sum
}

// formatOf returns the format of the segments that have a key, or none.
func formatOf(key *crypt.Key) byte {
	if key == nil {
		return plainFormat
	}
	return sealedFormat
}

// placeOf returns the place for which the entries of a frame are sealed.
func placeOf(frame []byte, at Position) []byte {
	b := append(make([]byte, 0, frameSize+8), frame[4:frameSize]...)
	return le.AppendUint32(le.AppendUint64(b, uint64(at.Offset)), at.Sum)
}

// appendHeader encodes the header of the segment that follows end.
func appendHeader(b []byte, end Position, made int64, key *crypt.Key) ([]byte, header) {
	from := len(b)
	b = append(b, formatOf(key))
	b = le.AppendUint64(b, end.Generation)
	b = le.AppendUint64(b, end.Segment+1)
	b = le.AppendUint64(b, uint64(end.LSN))
	b = le.AppendUint32(b, end.Sum)
	b = le.AppendUint64(b, uint64(made))
	sum := crc32.Checksum(b[from:], castagnoli)
	start := Position{end.Generation, end.Segment + 1, headerSize, sum, end.LSN}
	return le.AppendUint32(b, sum), header{start, end.Sum, made}
}

// appendFrame encodes the frame of a run that is written at a position. It returns the frame's end.
func appendFrame(b []byte, at Position, r Run, key *crypt.Key) ([]byte, Position) {
	from := len(b)
	b = le.AppendUint32(b, 0)
	b = le.AppendUint32(b, uint32(len(r.Entries)+key.Overhead()))
	b = le.AppendUint64(b, uint64(r.Last))
	b = append(b, r.Point.Group[:]...)
	b = le.AppendUint64(b, uint64(r.Point.Epoch))
	b = le.AppendUint64(b, uint64(r.Point.LSN))
	if key == nil {
		b = append(b, r.Entries...)
	} else {
		b = key.Seal(b, r.Entries, placeOf(b[from:], at))
	}
	at.Sum = crc32.Update(at.Sum, castagnoli, b[from+4:])
	at.Offset, at.LSN = at.Offset+int64(len(b)-from), r.Last
	le.PutUint32(b[from:], at.Sum)
	return b, at
}

// segmentFile is a segment that is open for reading.
type segmentFile struct {
	*os.File
	key  *crypt.Key // of the segment
	size int64      // when it was last looked at; the newest segment grows
	buf  []byte     // has the last run

	window   []byte // what was read ahead, because most frames are short
	windowAt int64
}

const windowSize = 64 << 10

// readAt fills b. It returns errBreak if the file is too short.
func (f *segmentFile) readAt(b []byte, offset int64) error {
	if len(b) >= windowSize {
		_, err := f.ReadAt(b, offset)
		return breakAtEnd(err)
	}
	if offset < f.windowAt || offset+int64(len(b)) > f.windowAt+int64(len(f.window)) {
		f.window = slices.Grow(f.window[:0], windowSize)[:windowSize]
		n, err := f.ReadAt(f.window, offset)
		f.window, f.windowAt = f.window[:n], offset
		if n < len(b) {
			return breakAtEnd(err)
		}
	}
	copy(b, f.window[offset-f.windowAt:])
	return nil
}

func breakAtEnd(err error) error {
	if errors.Is(err, io.EOF) {
		return errBreak
	}
	return err
}

// header reads the header of the segment that the file's name promises, or returns errBreak.
func (f *segmentFile) header(generation, number uint64) (header, error) {
	var b [headerSize]byte
	if err := f.readAt(b[:], 0); err != nil {
		return header{}, err
	}
	start := Position{le.Uint64(b[1:]), le.Uint64(b[9:]), headerSize, le.Uint32(b[headerSize-4:]),
		cluster.LSN(le.Uint64(b[17:]))}
	switch {
	case start.Sum != crc32.Checksum(b[:headerSize-4], castagnoli):
		return header{}, errBreak
	case b[0] > sealedFormat:
		return header{}, fmt.Errorf("%w: %s has format %d, this release knows %d; use a newer one",
			storage.ErrForeign, f.Name(), b[0], sealedFormat)
	case b[0] != formatOf(f.key):
		return header{}, fmt.Errorf("%w: %s has format %d, and should have %d",
			storage.ErrDamaged, f.Name(), b[0], formatOf(f.key))
	case start.Generation != generation || start.Segment != number:
		return header{}, errBreak
	}
	return header{start, le.Uint32(b[25:]), int64(le.Uint64(b[29:]))}, nil
}

// frame reads the frame at a position and returns its end, or errBreak. The run's entries are valid
// until the next call.
func (f *segmentFile) frame(at Position) (Run, Position, error) {
	run, end, err := f.decodeFrame(at)
	if errors.Is(err, errBreak) { // the frame may have been written since the window was read
		f.window = f.window[:0]
		return f.decodeFrame(at)
	}
	return run, end, err
}

func (f *segmentFile) decodeFrame(at Position) (Run, Position, error) {
	var b [frameSize]byte
	if err := f.readAt(b[:], at.Offset); err != nil {
		return Run{}, at, err
	}
	length, last := int64(le.Uint32(b[4:])), cluster.LSN(le.Uint64(b[8:]))
	end := at.Offset + int64(frameSize) + length
	if end > f.size {
		info, err := f.Stat()
		if err != nil {
			return Run{}, at, err
		}
		f.size = info.Size()
	}
	// A damaged length must not make it allocate more than the file has.
	plain := length - int64(f.key.Overhead())
	if plain < 0 || !(Run{Last: last}).mayFollow(at.LSN, plain) || end > f.size {
		return Run{}, at, errBreak
	}
	f.buf = slices.Grow(f.buf[:0], int(length))[:length]
	if err := f.readAt(f.buf, end-length); err != nil {
		return Run{}, at, err
	}
	sum := crc32.Update(crc32.Update(at.Sum, castagnoli, b[4:]), castagnoli, f.buf)
	if sum != le.Uint32(b[:]) {
		return Run{}, at, errBreak
	}
	entries := f.buf
	if f.key != nil {
		var err error
		if entries, err = f.key.Open(f.buf, placeOf(b[:], at)); err != nil {
			return Run{}, at, fmt.Errorf("%w: the frame at offset %d of %s: %w",
				storage.ErrDamaged, at.Offset, f.Name(), err)
		}
	}
	at.Offset = end
	at.Sum = sum
	at.LSN = last
	return Run{entries, last, storage.CommitPoint{
		Group: cluster.GroupID(b[16:32]),
		Epoch: cluster.Epoch(le.Uint64(b[32:])),
		LSN:   cluster.LSN(le.Uint64(b[40:])),
	}}, at, nil
}
