package guard

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/pb"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// A log of Badger's begins with the number of its data key, or 0, and with 12 random bytes that all
// its entries are encrypted with. No checksum covers them, and that of an entry is taken of its
// encrypted bytes. So behind a wrong header, a value log yields noise in place of each value. A
// write-ahead log only ends there, because its transactions no longer add up.

// LogHeader is the length of the header of a log. The first entry follows it.
const LogHeader = vlog.HeaderSize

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
			sound = true
			if ext == ".vlog" {
				blank = append(blank, f.Name())
			}
		case sound && ext == ".vlog":
			if sound, err = decrypts(path, dk); err != nil {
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
func decrypts(path string, dk *pb.DataKey) (bool, error) {
	var version uint64
	err := mapped.Read(path, func(log []byte) (err error) {
		if e, ok := vlog.EntryAt(log, LogHeader); ok {
			_, version, err = e.Key(dk)
		}
		return err
	})
	return version < vlog.MaxVersion, err
}

func readHead(path string, size int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, size))
}
