package stagefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/crypt"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Spool is a staging file. Many goroutines append encoded records to it. At its end is the plan,
// which says which of these records count. The file means nothing unless a marker in the database
// names the plan.
type Spool struct {
	Name string
	path string // "" in memory
	F    disk.File
	fs   disk.FS
	key  *crypt.Key // seals each segment for its offset
	End  atomic.Int64
	// Kept says that a marker may name the file. It then stays until the install is known to be
	// done.
	Kept atomic.Bool

	mu  sync.Mutex
	mem map[int64][]byte // in memory
}

// SpoolMagic is how a staging file begins.
var SpoolMagic = []byte("hessonite staging 1\n")

// Segment is a part of a spool: encoded records, or the plan. Size and Sum are those of the data
// before it is sealed; but sealed data needs no Sum, and has 0.
type Segment struct {
	Offset int64
	Size   int64
	Sum    uint32
	// Above: the shard already has records with this LSN or a lower one, or they were deleted.
	Above uint64
}

func (seg Segment) place() []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(seg.Offset))
}

// CreateSpool creates a staging file with a new name in the directory.
func CreateSpool(d *datadir.Dir) (*Spool, error) {
	s := &Spool{Name: d.NewName(datadir.SpoolPrefix)}
	if d.Path == "" {
		s.mem = map[int64][]byte{}
		return s, nil
	}
	s.path, s.fs = d.File(s.Name), d.FS
	f, err := d.FS.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("make a staging file: %w", diskerr.Explain(d.Path, err))
	}
	s.F = f
	if _, err := s.Append(SpoolMagic, 0); err != nil {
		return nil, errors.Join(err, s.Drop())
	}
	s.key = d.Key.For(s.Name)
	return s, nil
}

// OpenSpool opens the spool that a marker names.
func OpenSpool(d *datadir.Dir, name string) (*Spool, error) {
	s := &Spool{Name: name, path: d.File(name), fs: d.FS, key: d.Key.For(name)}
	f, err := d.FS.OpenFile(s.path, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) {
		return nil, diskerr.Damaged("%s is missing, which an unfinished install needs", s.path)
	}
	if err != nil {
		return nil, fmt.Errorf("open a staging file: %w", diskerr.Explain(d.Path, err))
	}
	s.F = f
	info, err := f.Stat()
	if err != nil {
		err = fmt.Errorf("look at a staging file: %w", diskerr.Explain(d.Path, err))
		return nil, errors.Join(err, f.Close())
	}
	s.End.Store(info.Size())
	magic := make([]byte, len(SpoolMagic))
	if _, err := f.ReadAt(magic, 0); err != nil || !bytes.Equal(magic, SpoolMagic) {
		return nil, errors.Join(diskerr.Damaged("%s does not begin like a staging file", s.path),
			f.Close())
	}
	return s, nil
}

// Append writes data as a new segment at the end.
func (s *Spool) Append(data []byte, above uint64) (Segment, error) {
	seg := Segment{Size: int64(len(data)), Above: above}
	stored := seg.Size + int64(s.key.Overhead())
	seg.Offset = s.End.Add(stored) - stored
	if s.key == nil {
		seg.Sum = crc32.Checksum(data, castagnoli)
	} else {
		data = s.key.Seal(nil, data, seg.place())
	}
	if s.F == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mem[seg.Offset] = append([]byte(nil), data...)
		return seg, nil
	}
	if _, err := s.F.WriteAt(data, seg.Offset); err != nil {
		return seg, fmt.Errorf("write %d bytes to %s: %w",
			len(data), s.path, diskerr.Explain(filepath.Dir(s.path), err))
	}
	return seg, nil
}

// Read reads a segment and verifies it. It uses buf if that is large enough.
func (s *Spool) Read(seg Segment, buf []byte) ([]byte, error) {
	if s.F == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.mem[seg.Offset], nil
	}
	extra := int64(s.key.Overhead())
	if end := s.End.Load(); seg.Offset < 0 || seg.Size < 0 || seg.Offset > end ||
		seg.Size > end-seg.Offset-extra {
		return nil, diskerr.Damaged("%s has %d bytes, it should hold %d at %d",
			s.path, end, seg.Size, seg.Offset)
	}
	if int64(cap(buf)) < seg.Size+extra {
		buf = make([]byte, seg.Size+extra)
	}
	buf = buf[:seg.Size+extra]
	if _, err := s.F.ReadAt(buf, seg.Offset); err != nil {
		return nil, diskerr.Damaged("read %d bytes at %d of %s: %w",
			seg.Size, seg.Offset, s.path, err)
	}
	buf, err := s.key.Open(buf, seg.place())
	if err != nil || s.key == nil && crc32.Checksum(buf, castagnoli) != seg.Sum {
		return nil, diskerr.Damaged("%d bytes at %d of %s fail verification",
			seg.Size, seg.Offset, s.path)
	}
	return buf, nil
}

// Sync flushes the file and its name.
func (s *Spool) Sync() error {
	if s.F == nil {
		return nil
	}
	dir := filepath.Dir(s.path)
	if err := errors.Join(s.F.Sync(), s.fs.Sync(dir)); err != nil {
		return fmt.Errorf("flush %s: %w", s.path, diskerr.Explain(dir, err))
	}
	return nil
}

// Drop removes the file. If an install that was decided may need it, drop leaves it for the next
// OpenSpool.
func (s *Spool) Drop() error {
	s.mu.Lock()
	s.mem = nil
	s.mu.Unlock()
	if s.F == nil {
		return nil
	}
	err := s.F.Close()
	if s.Kept.Load() {
		return err
	}
	return errors.Join(err, s.fs.Remove(s.path))
}
