package progress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hessonite/kv/internal/disk"
)

// CountsName is the name of the file with the counts of a safe position, in the directory of its
// database. It has a format byte, the position's Seq and At, the counts, and a CRC-32C of all
// these.
const CountsName = "COUNTS"

// maxCounts is far more than any counts take.
const maxCounts = 64 << 20

func countsHead(s Safe) []byte {
	return appendPlace(binary.LittleEndian.AppendUint64([]byte{format}, s.Seq), s.At)
}

// WriteCounts notes the counts of a safe position. It flushes nothing.
func WriteCounts(fsys disk.FS, dir string, s Safe, counts []byte) error {
	f, err := fsys.OpenFile(filepath.Join(dir, CountsName), os.O_CREATE|os.O_WRONLY|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.Write(seal(append(countsHead(s), counts...)))
	return errors.Join(err, f.Close())
}

// ReadCounts returns the counts of a safe position, or nil if the file does not have them.
func ReadCounts(dir string, s Safe) []byte {
	f, err := os.Open(filepath.Join(dir, CountsName))
	if err != nil {
		return nil
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxCounts))
	rest, ok := bytes.CutPrefix(b, countsHead(s))
	if err != nil || !ok || len(rest) < 4 || !isSealed(b) {
		return nil
	}
	return rest[:len(rest)-4]
}
