package vlog

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/disk"
)

const (
	// pointerFlag is Badger's flag for an entry of a table whose value is a pointer into a log. A
	// pointer has the log's number, the entry's length and its offset, in the machine's byte order.
	pointerFlag = 1 << 1
	pointerSize = 3 * 4

	// writeSize is how many bytes a Writer gathers before it writes them.
	writeSize = 256 << 10
)

// Writer writes a new value log for a database that is not open. Badger has no call for that.
type Writer struct {
	file    disk.File
	id      uint32
	cipher  cipher.Block        // nil: the log is not encrypted
	iv      [aes.BlockSize]byte // the header's random bytes, and the offset of an entry
	written int64
	buf     []byte // what follows the written bytes
	pointer [pointerSize]byte
}

// newHeader returns the header for a new log. keyID is the number of its data key, or 0.
func newHeader(keyID uint64) []byte {
	header := make([]byte, HeaderSize)
	binary.BigEndian.PutUint64(header, keyID)
	rand.Read(header[8:])
	return header
}

// Create creates the log with that number. dk is the database's data key, or nil.
func Create(fsys disk.FS, dir string, id uint64, dk *pb.DataKey) (w *Writer, err error) {
	w = &Writer{id: uint32(id), buf: newHeader(dk.GetKeyId())}
	copy(w.iv[:], w.buf[8:])
	if dk != nil {
		if w.cipher, err = aes.NewCipher(dk.Data); err != nil {
			return nil, err
		}
	}
	if w.file, err = fsys.OpenFile(Path(dir, id), os.O_CREATE|os.O_EXCL|os.O_WRONLY); err != nil {
		return nil, err
	}
	return w, nil
}

// Size returns the length of the log.
func (w *Writer) Size() int64 { return w.written + int64(len(w.buf)) }

// Append adds an entry, whose key ends with its version. It returns what a table must hold in place
// of v. That is valid until the next call.
func (w *Writer) Append(key []byte, v y.ValueStruct) (y.ValueStruct, error) {
	offset, start := uint32(w.Size()), len(w.buf)
	b := append(w.buf, 0, v.UserMeta)
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = binary.AppendUvarint(b, uint64(len(v.Value)))
	b = binary.AppendUvarint(b, v.ExpiresAt)
	body := len(b)
	b = append(append(b, key...), v.Value...)
	if w.cipher != nil {
		binary.BigEndian.PutUint32(w.iv[HeaderSize-8:], offset)
		cipher.NewCTR(w.cipher, w.iv[:]).XORKeyStream(b[body:], b[body:])
	}
	w.buf = binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))

	binary.NativeEndian.PutUint32(w.pointer[0:], w.id)
	binary.NativeEndian.PutUint32(w.pointer[4:], uint32(len(w.buf)-start))
	binary.NativeEndian.PutUint32(w.pointer[8:], offset)
	v.Meta, v.Value = pointerFlag, w.pointer[:]
	if len(w.buf) < writeSize {
		return v, nil
	}
	return v, w.write()
}

func (w *Writer) write() error {
	_, err := w.file.WriteAt(w.buf, w.written)
	w.written, w.buf = w.Size(), w.buf[:0]
	if cap(w.buf) > 4*writeSize { // a very long value has enlarged it
		w.buf = nil
	}
	return err
}

// Finish writes the rest of the log, flushes it and closes it.
func (w *Writer) Finish() error {
	err := w.write()
	if err == nil {
		err = w.file.Sync()
	}
	return errors.Join(err, w.file.Close())
}

// Abandon closes a log that nobody will read.
func (w *Writer) Abandon() { _ = w.file.Close() }

// PointedSize returns how many bytes an entry of a table has in a log, or 0 if it has none there.
func PointedSize(v y.ValueStruct) uint32 {
	if v.Meta&pointerFlag == 0 {
		return 0
	}
	return binary.NativeEndian.Uint32(v.Value[4:])
}
