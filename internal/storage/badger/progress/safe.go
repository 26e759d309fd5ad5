package progress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/journal"
)

// SafeName is the name of the file with the safe position, in the directory of its database.
const SafeName = "SAFE"

// Safe is a state of a database that is flushed, and the place in the journal that belongs to it.
type Safe struct {
	Seq uint64 // of the database's last transaction; 0: there is no safe position
	// Since is the last transaction of an earlier process. Some before it may have been undone.
	Since uint64
	At    journal.Position
}

// The file has two slots, which are written in turn. So a write that is torn leaves the position
// before it, and no write needs more space on the disk. A slot has a format byte, a count of the
// writes, Seq, Since, At, and a CRC-32C of all these.
const (
	slotSize = 1 + 3*8 + placeSize + 4
	slotStep = 4096
)

// SafeFile is an open SafeName. One goroutine at a time writes it.
type SafeFile struct {
	Found  Safe // when the file was opened
	file   disk.File
	writes uint64
}

// OpenSafe opens or creates the file in the directory of a database, and reads it.
func OpenSafe(fsys disk.FS, dir string) (*SafeFile, error) {
	file, err := fsys.OpenFile(filepath.Join(dir, SafeName), os.O_CREATE|os.O_RDWR)
	if err != nil {
		return nil, err
	}
	return readSafe(file)
}

// ReadSafe returns the safe position of a closed database, or zero. It changes nothing.
func ReadSafe(dir string) Safe {
	file, err := os.Open(filepath.Join(dir, SafeName))
	if err != nil {
		return Safe{}
	}
	f, err := readSafe(file)
	if err != nil {
		return Safe{}
	}
	defer f.Close()
	return f.Found
}

// readSafe closes the file if it fails.
func readSafe(file disk.File) (*SafeFile, error) {
	b := make([]byte, slotStep+slotSize)
	if _, err := file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, file.Close())
	}
	f := &SafeFile{file: file}
	for _, slot := range [][]byte{b[:slotSize], b[slotStep:]} {
		if s, writes := decodeSlot(slot); writes > f.writes {
			f.Found, f.writes = s, writes
		}
	}
	return f, nil
}

// decodeSlot returns zeros for anything that Write has not made.
func decodeSlot(b []byte) (s Safe, writes uint64) {
	if len(b) != slotSize || b[0] != format || !isSealed(b) {
		return s, 0
	}
	le := binary.LittleEndian
	return Safe{le.Uint64(b[9:]), le.Uint64(b[17:]), decodePlace(b[25:])}, le.Uint64(b[1:])
}

// Write records a safe position, and flushes it. If it fails, the next Open may find this one or
// the one before.
func (f *SafeFile) Write(s Safe) error {
	le, writes := binary.LittleEndian, f.writes+1
	b := le.AppendUint64(le.AppendUint64(le.AppendUint64([]byte{format}, writes), s.Seq), s.Since)
	_, err := f.file.WriteAt(seal(appendPlace(b, s.At)), int64(f.writes%2)*slotStep)
	if err == nil {
		err = f.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("record the safe position: %w", err)
	}
	f.writes = writes
	return nil
}

// Close closes the file. It accepts nil.
func (f *SafeFile) Close() error {
	if f == nil {
		return nil
	}
	return f.file.Close()
}

// A place in the journal is its generation, segment, offset, LSN and checksum.
const placeSize = 4*8 + 4

func appendPlace(b []byte, p journal.Position) []byte {
	for _, n := range []uint64{p.Generation, p.Segment, uint64(p.Offset), uint64(p.LSN)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return binary.LittleEndian.AppendUint32(b, p.Sum)
}

func decodePlace(b []byte) journal.Position {
	le := binary.LittleEndian
	return journal.Position{Generation: le.Uint64(b), Segment: le.Uint64(b[8:]),
		Offset: int64(le.Uint64(b[16:])), LSN: cluster.LSN(le.Uint64(b[24:])),
		Sum: le.Uint32(b[32:])}
}

// seal appends the checksum of b.
func seal(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func isSealed(b []byte) bool {
	n := len(b) - 4
	return binary.LittleEndian.Uint32(b[n:]) == crc32.Checksum(b[:n], castagnoli)
}
