package progress

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/journal"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FileName is the file's name in the directory of its database.
const FileName = "PROGRESS"

// Position is what FileName holds.
type Position struct {
	Seq   uint64 // of the last transaction; 0: not known
	Point storage.CommitPoint
	// Reached is the end of the journal's last frame. Earlier releases neither write nor read it.
	Reached journal.Position
}

// The file has a format byte, seq, the group, the epoch, the LSN, and a CRC-32C of all these. Then
// follow Reached and a CRC-32C of that.
const (
	format  = 1
	oldSize = 1 + 8 + len(cluster.GroupID{}) + 8 + 8 + 4
	Size    = oldSize + placeSize + 4
)

func (p Position) append(b []byte) []byte {
	b = append(b, format)
	b = binary.LittleEndian.AppendUint64(b, p.Seq)
	b = append(b, p.Point.Group[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(p.Point.Epoch))
	b = binary.LittleEndian.AppendUint64(b, uint64(p.Point.LSN))
	b = seal(b)
	return append(b, seal(appendPlace(b[len(b):], p.Reached))...)
}

// Decode returns the zero progress for anything that append has not made.
func Decode(b []byte) Position {
	le := binary.LittleEndian
	if len(b) != oldSize && len(b) != Size || b[0] != format || !isSealed(b[:oldSize]) {
		return Position{}
	}
	p := Position{Seq: le.Uint64(b[1:]), Point: storage.CommitPoint{
		Group: cluster.GroupID(b[9:25]),
		Epoch: cluster.Epoch(le.Uint64(b[25:])),
		LSN:   cluster.LSN(le.Uint64(b[33:])),
	}}
	if len(b) == Size && isSealed(b[oldSize:]) {
		p.Reached = decodePlace(b[oldSize:])
	}
	return p
}

// Writer is an open FileName. One goroutine at a time writes it.
type Writer struct {
	File  disk.File
	Found Position // when the file was opened
	last  Position
	point *CommitPoint
	buf   [Size]byte
}

// Open opens or creates the file in the directory of a database, and reads it.
func Open(dir string, point *CommitPoint) (*Writer, error) {
	f, err := os.OpenFile(filepath.Join(dir, FileName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	w := &Writer{File: f, point: point}
	n, err := f.ReadAt(w.buf[:], 0)
	if err != nil && err != io.EOF { //nolint:errorlint // ReadAt does not wrap it
		_ = f.Close()
		return nil, err
	}
	w.Found = Decode(w.buf[:n])
	w.last = w.Found
	return w, nil
}

// Write notes the last transaction, and the end of the journal.
func (w *Writer) Write(seq uint64, reached journal.Position) error {
	w.last = Position{Seq: seq, Reached: reached}
	return w.Rewrite()
}

// Rewrite writes the same again, with the present commit point.
func (w *Writer) Rewrite() error {
	w.last.Point = w.point.Get()
	if _, err := w.File.WriteAt(w.last.append(w.buf[:0]), 0); err != nil {
		return fmt.Errorf("note the last commit: %w", err)
	}
	return nil
}

// Restart notes where a database ends that was just opened. If the file was ahead of that, a loss
// of power must not bring its old content back.
func (w *Writer) Restart(seq uint64, reached journal.Position) error {
	if err := w.Write(seq, reached); err != nil {
		return err
	}
	if w.Found.Seq > seq || reached.Before(w.Found.Reached) {
		return w.File.Sync()
	}
	return nil
}

// Close closes the file. It accepts a nil writer.
func (w *Writer) Close() error {
	if w == nil {
		return nil
	}
	return w.File.Close()
}

// CommitPoint is the group's commit point as the node last heard of it. Each commit writes it into
// FileName. The last one of a burst comes after the last commit, so a timer covers that.
type CommitPoint struct {
	Due *time.Timer // the committer writes the point when it fires

	mu    sync.Mutex // taken alone
	point storage.CommitPoint
	armed bool
}

// PointDelay is how long a commit point may wait for its write.
const PointDelay = 10 * time.Millisecond

// NewCommitPoint returns a zero point whose timer is stopped.
func NewCommitPoint() *CommitPoint {
	p := &CommitPoint{Due: time.NewTimer(time.Hour)}
	p.Due.Stop()
	return p
}

// Get returns the point.
func (p *CommitPoint) Get() storage.CommitPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.point
}

// Set changes the point, and arms the timer unless it is armed.
func (p *CommitPoint) Set(to storage.CommitPoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.point = to
	if !p.armed {
		p.armed = true
		p.Due.Reset(PointDelay)
	}
}

// Restore takes over the point that a file has held. Nobody else may use p yet.
func (p *CommitPoint) Restore(found storage.CommitPoint) { p.point = found }

// Disarm reports whether the point was set since the last call.
func (p *CommitPoint) Disarm() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	armed := p.armed
	p.armed = false
	return armed
}
