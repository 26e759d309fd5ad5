package guard

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ManifestFile is Badger's list of its tables. It has a header, and entries that name tables which
// were added or removed. Badger replays the entries one by one. If one has a level that is out of
// range, Badger allocates that many levels.
const ManifestFile = "MANIFEST"

const (
	manifestHeader = 8
	// maxLevels is the number of levels that Badger is opened with.
	maxLevels = 7
)

// ReadManifest returns the list of tables. torn reports that the last entry of the file is cut
// short. A loss of power during a write can do that, and Badger can deal with it. But there may
// also be a worse cause.
func ReadManifest(path string) (tables map[uint64]badger.TableManifest, torn bool, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, diskerr.Damaged("it is missing")
	}
	if err != nil {
		return nil, false, err
	}
	if err := checkManifest(data); err != nil {
		return nil, false, diskerr.Damaged("%w", err)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	m, end, err := badger.ReplayManifestFile(f, 0, badger.Options{})
	if err != nil {
		return nil, false, diskerr.Damaged("%w", err)
	}
	for id, t := range m.Tables {
		if t.Compression != options.None || t.KeyID > dataKeyID {
			return nil, false, diskerr.Damaged("table %d is compressed or encrypted (%d, key "+
				"%d), as no release writes them",
				id, t.Compression, t.KeyID)
		}
	}
	return m.Tables, end < int64(len(data)), nil
}

// checkManifest checks all complete entries of a list of tables. It leaves other faults to Badger,
// which reports them.
func checkManifest(data []byte) error {
	return eachManifestEntry(data, func(entry []byte) error {
		if !eachField(entry, checkChange) {
			return errors.New("an entry does not decode, or names a level that is out of range")
		}
		return nil
	})
}

// eachManifestEntry verifies each complete entry of a list of tables, and calls f with it.
func eachManifestEntry(data []byte, f func(entry []byte) error) error {
	if len(data) < manifestHeader {
		return nil
	}
	for data = data[manifestHeader:]; len(data) >= 8; {
		size, sum := binary.BigEndian.Uint32(data), binary.BigEndian.Uint32(data[4:])
		data = data[8:]
		if uint64(size) > uint64(len(data)) {
			return nil // cut short
		}
		entry := data[:size]
		data = data[size:]
		if crc32.Checksum(entry, castagnoli) != sum {
			return errors.New("an entry fails verification")
		}
		if err := f(entry); err != nil {
			return err
		}
	}
	return nil
}

// checkChange checks a field of an entry. Badger knows only field 1: the change of one table, whose
// own field 3 is the level.
func checkChange(number, _ uint64, body []byte) bool {
	return number != 1 || eachField(body, func(number, v uint64, _ []byte) bool {
		return number != 3 || v < maxLevels
	})
}

// eachField calls f with each field of a protocol buffer, which is a number or bytes. It stops when
// f returns false. It reports whether everything decoded, and f always returned true.
func eachField(b []byte, f func(number, v uint64, body []byte) bool) bool {
	for len(b) > 0 {
		tag, n := binary.Uvarint(b)
		if n <= 0 {
			return false
		}
		b = b[n:]
		v, body := uint64(0), []byte(nil)
		switch tag & 7 {
		case 0:
			if v, n = binary.Uvarint(b); n <= 0 {
				return false
			}
			b = b[n:]
		case 2:
			size, n := binary.Uvarint(b)
			if n <= 0 || size > uint64(len(b)-n) {
				return false
			}
			body = b[n : n+int(size)]
			b = b[n+int(size):]
		default:
			return false // Badger writes no others
		}
		if !f(tag>>3, v, body) {
			return false
		}
	}
	return true
}

// decodeChecksum decodes a checksum of CRC-32C, the only algorithm that is used here.
func decodeChecksum(b []byte) (sum uint64, err error) {
	ok := eachField(b, func(number, v uint64, body []byte) bool {
		if number == 2 && body == nil {
			sum = v
			return true
		}
		return number == 1 && body == nil && v == 0
	})
	if !ok || len(b) == 0 {
		return 0, errors.New("the footer is damaged, or the file was cut short")
	}
	return sum, nil
}
