package guard

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// A log of Badger's begins with the number of its data key, or 0, and with 12 random bytes that all
// its entries are encrypted with. No checksum covers them, and that of an entry is taken of its
// encrypted bytes. So behind a wrong header, a value log yields noise in place of each value. A
// write-ahead log only ends there, because its transactions no longer add up.

// LogHeader is the length of the header of a log. The first entry follows it.
const LogHeader = 8 + 12

// VerifyLogs checks the headers of the logs. dk is the database's data key, or nil.
//
// It returns the names of encrypted value logs that have zeros for a header, as a crash may leave
// one that was never flushed. Nobody can decrypt these, and Badger must not find entries in them.
func VerifyLogs(dir string, dk *pb.DataKey) (blank []string, err error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range list {
		ext, path := filepath.Ext(f.Name()), filepath.Join(dir, f.Name())
		if ext != ".mem" && ext != ".vlog" {
			continue
		}
		head, err := readHead(path, LogHeader)
		if err != nil {
			return nil, err
		}
		sound := len(head) < 8 || binary.BigEndian.Uint64(head) == dk.GetKeyId()
		switch {
		case dk == nil || len(head) < LogHeader:
		case bytes.Equal(head, make([]byte, LogHeader)):
			if sound = true; ext == ".vlog" {
				blank = append(blank, f.Name())
			}
		case sound && ext == ".vlog":
			if sound, err = decrypts(path, dk, head[8:]); err != nil {
				return nil, err
			}
		}
		if !sound {
			return nil, diskerr.Damaged("%s has a wrong header", path)
		}
	}
	return blank, nil
}

// decrypts reports false if the first entry of a value log is whole, and its key decrypts to noise.
//
// An entry has two bytes, the lengths of key and value and an expiry as varints, the key, the value
// and a checksum. The key ends with the inverted version, which is far below 2^40.
func decrypts(path string, dk *pb.DataKey, nonce []byte) (bool, error) {
	const maxKey, maxValue = 1 << 16, 1 << 30
	b, err := readHead(path, LogHeader+2+3*binary.MaxVarintLen64+maxKey)
	if err != nil || len(b) < LogHeader+2 {
		return true, err
	}
	var lengths [3]uint64
	rest := b[LogHeader+2:]
	for i := range lengths {
		var n int
		if lengths[i], n = binary.Uvarint(rest); n <= 0 {
			return true, nil
		}
		rest = rest[n:]
	}
	if lengths[0] <= 8 || lengths[0] > uint64(len(rest)) || lengths[1] > maxValue {
		return true, nil
	}
	iv := binary.BigEndian.AppendUint32(bytes.Clone(nonce), LogHeader)
	key, err := y.XORBlockAllocate(rest[:lengths[0]], dk.Data, iv)
	if err != nil || y.ParseTs(key) < 1<<40 {
		return true, err
	}
	whole, err := isWhole(path, int64(len(b)-len(rest)-LogHeader)+int64(lengths[0]+lengths[1]))
	return !whole, err
}

// isWhole reports whether the first entry of a log, of that size, is followed by its checksum.
func isWhole(path string, size int64) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, io.NewSectionReader(f, LogHeader, size)); err != nil {
		return false, err
	}
	stored, err := io.ReadAll(io.NewSectionReader(f, LogHeader+size, crc32.Size))
	return bytes.Equal(stored, sum.Sum(nil)), err
}

func readHead(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, size))
}
