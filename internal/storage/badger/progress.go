package badger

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
)

// Badger takes damage in a write-ahead log for the end of that log, and then opens as if the later
// transactions had never been. So each database has a small file that names its last transaction.
// The engine writes it after each commit, before anything is acknowledged.
//
// No commit waits for a flush of the file, because that would double the cost of SyncAlways. After
// a loss of power it may be behind or unreadable. It then reveals less, but never accuses a sound
// store. Earlier releases ignore it.
const progressFile = "PROGRESS"

// progress is what progressFile holds.
type progress struct {
	seq   uint64 // of the last transaction; 0: not known
	point storage.CommitPoint
}

// The file has a format byte, seq, the group, the epoch, the LSN, and a CRC-32C of all these.
const (
	progressFormat = 1
	progressSize   = 1 + 8 + len(cluster.GroupID{}) + 8 + 8 + 4
)

func (p progress) append(b []byte) []byte {
	b = append(b, progressFormat)
	b = binary.LittleEndian.AppendUint64(b, p.seq)
	b = append(b, p.point.Group[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(p.point.Epoch))
	b = binary.LittleEndian.AppendUint64(b, uint64(p.point.LSN))
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeProgress returns the zero progress for anything that append has not made.
func decodeProgress(b []byte) progress {
	le := binary.LittleEndian
	if len(b) != progressSize || b[0] != progressFormat ||
		le.Uint32(b[progressSize-4:]) != crc32.Checksum(b[:progressSize-4], castagnoli) {
		return progress{}
	}
	return progress{seq: le.Uint64(b[1:]), point: storage.CommitPoint{
		Group: cluster.GroupID(b[9:25]),
		Epoch: cluster.Epoch(le.Uint64(b[25:])),
		LSN:   cluster.LSN(le.Uint64(b[33:])),
	}}
}

// progressWriter is an open progressFile. Only the writer of the database uses it.
type progressWriter struct {
	f     disk.File
	found progress // when the file was opened
	point *commitPoint
	buf   [progressSize]byte
}

func openProgress(dir string, point *commitPoint) (*progressWriter, error) {
	f, err := os.OpenFile(filepath.Join(dir, progressFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	w := &progressWriter{f: f, point: point}
	n, err := f.ReadAt(w.buf[:], 0)
	if err != nil && err != io.EOF { //nolint:errorlint // ReadAt does not wrap it
		_ = f.Close()
		return nil, err
	}
	w.found = decodeProgress(w.buf[:n])
	return w, nil
}

// write notes the last transaction. A database in memory has a nil writer, which does nothing.
func (w *progressWriter) write(seq uint64) error {
	if w == nil {
		return nil
	}
	if _, err := w.f.WriteAt(progress{seq, w.point.get()}.append(w.buf[:0]), 0); err != nil {
		return fmt.Errorf("note the last transaction: %w", err)
	}
	select {
	case w.point.written <- struct{}{}:
	default:
	}
	return nil
}

// restart notes where a database ends that was just opened. If the file was ahead of that, a loss
// of power must not bring its old content back.
func (w *progressWriter) restart(seq uint64) error {
	if w == nil || w.found.seq == seq {
		return nil
	}
	if err := w.write(seq); err != nil || w.found.seq < seq {
		return err
	}
	return w.f.Sync()
}

func (w *progressWriter) close() error {
	if w == nil {
		return nil
	}
	return w.f.Close()
}

// commitPoint is the group's commit point as the node last heard of it. Each commit writes it into
// progressFile. The last one of a burst comes after the last commit, so a timer covers that.
type commitPoint struct {
	due     *time.Timer   // the committer writes the point when it fires
	written chan struct{} // holds a token if the file has changed since its last flush began

	mu    sync.Mutex // taken alone
	point storage.CommitPoint
	armed bool
}

// pointDelay is how long a commit point may wait for its write.
const pointDelay = 10 * time.Millisecond

func newCommitPoint() *commitPoint {
	p := &commitPoint{due: time.NewTimer(time.Hour), written: make(chan struct{}, 1)}
	p.due.Stop()
	return p
}

func (p *commitPoint) get() storage.CommitPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.point
}

// CommitPoint implements storage.Durable.
func (e *Engine) CommitPoint() storage.CommitPoint { return e.point.get() }

// SetCommitPoint implements storage.Durable.
func (e *Engine) SetCommitPoint(to storage.CommitPoint) {
	p := e.point
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.point = to; !p.armed {
		p.armed = true
		p.due.Reset(pointDelay)
	}
}

// savePoint writes the commit point if it has changed. Only the committer calls it.
func (e *Engine) savePoint() {
	p := e.point
	p.mu.Lock()
	armed := p.armed
	p.armed = false
	p.mu.Unlock()
	if c := e.cur.Load(); armed {
		_ = c.progress.write(c.seq) // if the disk stays faulty, the next commit reports that
	}
}

// progressFlushEvery bounds how far the file is behind after a loss of power, with SyncAlways.
const progressFlushEvery = 100 * time.Millisecond

// flushProgress flushes the file of the base a moment after it has changed, until the engine ends.
func (e *Engine) flushProgress() {
	for {
		select {
		case <-e.point.written:
		case <-e.quit:
			return
		}
		select {
		case <-time.After(progressFlushEvery):
		case <-e.quit:
			return
		}
		if c, err := e.use(); err == nil {
			_ = c.progress.f.Sync() // if the disk stays faulty, the next commit reports that
			c.release()
		}
	}
}
