package badger

import (
	"bytes"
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
)

// spool is a staging file. Many goroutines append encoded records to it. At its end is the plan,
// which says which of these records count. The file means nothing unless a marker in the database
// names the plan.
type spool struct {
	name string
	path string // "" in memory
	f    disk.File
	fs   disk.FS
	end  atomic.Int64
	// kept says that a marker may name the file. It then stays until the install is known to be
	// done.
	kept atomic.Bool

	mu  sync.Mutex
	mem map[int64][]byte // in memory
}

var spoolMagic = []byte("hessonite staging 1\n")

// segment is a part of a spool: encoded records, or the plan.
type segment struct {
	off  int64
	size int64
	sum  uint32
	// above: the shard already has records with this LSN or a lower one, or they were deleted.
	above uint64
}

func newSpool(d *datadir.Dir) (*spool, error) {
	s := &spool{name: d.NewName(datadir.SpoolPrefix)}
	if d.Path == "" {
		s.mem = map[int64][]byte{}
		return s, nil
	}
	s.path, s.fs = d.File(s.name), d.FS
	f, err := d.FS.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("make a staging file: %w", diskerr.Explain(d.Path, err))
	}
	s.f = f
	if _, err := s.append(spoolMagic, 0); err != nil {
		return nil, errors.Join(err, s.drop())
	}
	return s, nil
}

// openSpool opens the spool that a marker names.
func openSpool(d *datadir.Dir, name string) (*spool, error) {
	s := &spool{name: name, path: d.File(name), fs: d.FS}
	f, err := d.FS.OpenFile(s.path, os.O_RDONLY)
	if errors.Is(err, os.ErrNotExist) {
		return nil, diskerr.Damaged("%s is missing, which an unfinished install needs", s.path)
	}
	if err != nil {
		return nil, fmt.Errorf("open a staging file: %w", diskerr.Explain(d.Path, err))
	}
	s.f = f
	info, err := f.Stat()
	if err != nil {
		err = fmt.Errorf("look at a staging file: %w", diskerr.Explain(d.Path, err))
		return nil, errors.Join(err, f.Close())
	}
	s.end.Store(info.Size())
	magic := make([]byte, len(spoolMagic))
	if _, err := f.ReadAt(magic, 0); err != nil || !bytes.Equal(magic, spoolMagic) {
		return nil, errors.Join(diskerr.Damaged("%s does not begin like a staging file", s.path), f.Close())
	}
	return s, nil
}

// append writes data as a new segment at the end.
func (s *spool) append(data []byte, above uint64) (segment, error) {
	seg := segment{size: int64(len(data)), sum: crc32.Checksum(data, castagnoli), above: above}
	seg.off = s.end.Add(seg.size) - seg.size
	if s.f == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mem[seg.off] = append([]byte(nil), data...)
		return seg, nil
	}
	if _, err := s.f.WriteAt(data, seg.off); err != nil {
		return seg, fmt.Errorf("write %d bytes to %s: %w",
			len(data), s.path, diskerr.Explain(filepath.Dir(s.path), err))
	}
	return seg, nil
}

// read reads a segment and verifies it. It uses buf if that is large enough.
func (s *spool) read(seg segment, buf []byte) ([]byte, error) {
	if s.f == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.mem[seg.off], nil
	}
	if end := s.end.Load(); seg.off < 0 || seg.size < 0 || seg.off > end || seg.size > end-seg.off {
		return nil, diskerr.Damaged("%s has %d bytes, it should hold %d at %d",
			s.path, end, seg.size, seg.off)
	}
	if int64(cap(buf)) < seg.size {
		buf = make([]byte, seg.size)
	}
	buf = buf[:seg.size]
	if _, err := s.f.ReadAt(buf, seg.off); err != nil {
		return nil, diskerr.Damaged("read %d bytes at %d of %s: %w", seg.size, seg.off, s.path, err)
	}
	if crc32.Checksum(buf, castagnoli) != seg.sum {
		return nil, diskerr.Damaged("%d bytes at %d of %s fail verification", seg.size, seg.off, s.path)
	}
	return buf, nil
}

// sync flushes the file and its name.
func (s *spool) sync() error {
	if s.f == nil {
		return nil
	}
	dir := filepath.Dir(s.path)
	if err := errors.Join(s.f.Sync(), s.fs.Sync(dir)); err != nil {
		return fmt.Errorf("flush %s: %w", s.path, diskerr.Explain(dir, err))
	}
	return nil
}

// drop removes the file. If an install that was decided may need it, drop leaves it for the next
// Open.
func (s *spool) drop() error {
	s.mu.Lock()
	s.mem = nil
	s.mu.Unlock()
	if s.f == nil {
		return nil
	}
	err := s.f.Close()
	if s.kept.Load() {
		return err
	}
	return errors.Join(err, s.fs.Remove(s.path))
}
