package vlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// LedgerName is the name of the ledger's file, in the directory of its database. The file has a
// format byte, then as varints the highest number and each log's number and length, and a CRC-32C.
const LedgerName = "VLOGS"

// Ledger lists the value logs of a database, of which Badger keeps no list. One goroutine at a time
// may use it.
//
// An earlier release removes logs without noting that here. So what differs from a stored ledger is
// a reason to read the values, and no proof of damage.
type Ledger struct {
	dir     string
	highest uint64                 // of all logs that there ever were; 0: not known
	least   map[uint64]int64       // the length that each log has at least
	files   map[uint64]fs.FileInfo // the files that Badger has open
	saved   []byte
}

// ReadLedger reads the ledger of a database. One that is missing or damaged lists nothing.
func ReadLedger(dir string) *Ledger {
	l := &Ledger{dir: dir}
	b, _ := os.ReadFile(filepath.Join(dir, LedgerName))
	l.highest, l.least = decodeLedger(b)
	return l
}

func decodeLedger(b []byte) (highest uint64, least map[uint64]int64) {
	n := len(b) - crc32.Size
	if n < 0 || binary.LittleEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], castagnoli) {
		return 0, nil
	}
	d := layout.Decoder{Rest: b[:n]}
	d.Format()
	for highest, least = d.Uint(), map[uint64]int64{}; len(d.Rest) > 0 && d.Err == nil; {
		id := d.Uint()
		least[id] = int64(d.Uint())
	}
	if d.Err != nil {
		return 0, nil
	}
	return highest, least
}

func (l *Ledger) encode() []byte {
	b := binary.AppendUvarint([]byte{layout.MetaFormat}, l.highest)
	for _, id := range slices.Sorted(maps.Keys(l.least)) {
		b = binary.AppendUvarint(binary.AppendUvarint(b, id), uint64(l.least[id]))
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// NewLedger returns the ledger of a database that Badger has just opened. See Update for logSize.
func NewLedger(dir string, logSize int64) (*Ledger, error) {
	l := &Ledger{dir: dir, least: map[uint64]int64{}, files: map[uint64]fs.FileInfo{}}
	return l, l.Update(logSize)
}

// Update adds the logs that Badger has begun or finished since the last call. Badger finishes a log
// when it has more than logSize bytes, and until then the file is longer than that.
func (l *Ledger) Update(logSize int64) error {
	logs, err := List(l.dir)
	if err != nil {
		return err
	}
	from := l.highest
	l.highest = max(from, Newest(logs))
	for id, info := range logs {
		if id < from || info.Size() <= HeaderSize {
			continue
		}
		if l.files[id] == nil {
			l.files[id] = info
		}
		if id == l.highest || info.Size() == 2*logSize {
			l.least[id] = logSize
		} else {
			l.least[id] = max(l.least[id], info.Size())
		}
	}
	return nil
}

// Forget takes out logs that are about to be removed.
func (l *Ledger) Forget(ids ...uint64) {
	for _, id := range ids {
		delete(l.least, id)
		delete(l.files, id)
	}
}

// Save durably writes the ledger if it has changed. A crash may tear the file, and Fence allows for
// that.
func (l *Ledger) Save(fsys disk.FS) error {
	b := l.encode()
	if bytes.Equal(b, l.saved) {
		return nil
	}
	l.saved = nil
	f, err := fsys.OpenFile(filepath.Join(l.dir, LedgerName), os.O_CREATE|os.O_WRONLY|os.O_TRUNC)
	if err == nil {
		_, err = f.WriteAt(b, 0)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Errorf("list the value logs: %w", err)
	}
	l.saved = b
	return nil
}

// IDs returns the numbers of the listed logs, in ascending order.
func (l *Ledger) IDs() []uint64 { return slices.Sorted(maps.Keys(l.least)) }

// Check returns an error that matches storage.ErrDamaged if one of these logs is missing, is cut
// short, or has been replaced by another file.
func (l *Ledger) Check(ids ...uint64) error {
	for _, id := range ids {
		path := Path(l.dir, id)
		switch info, err := os.Stat(path); {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%w: %s is missing", storage.ErrDamaged, path)
		case err != nil:
			return err
		case info.Size() < l.least[id]:
			return fmt.Errorf("%w: %s is cut short", storage.ErrDamaged, path)
		case l.files[id] != nil && !os.SameFile(l.files[id], info):
			return fmt.Errorf("%w: %s was replaced by another file", storage.ErrDamaged, path)
		}
	}
	return nil
}
