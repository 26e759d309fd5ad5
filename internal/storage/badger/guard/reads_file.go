package guard

import (
	"encoding/binary"
	"errors"
	"os"

	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

// tableFile is the file of a table, as Reads reads it: through a map, or else by a descriptor.
type tableFile struct {
	data mapped.File
	file *os.File // nil if it is mapped
	size int
}

func openTableFile(path string, maps bool) (*tableFile, error) {
	if maps {
		data, err := mapped.Open(path)
		if err != nil {
			return nil, err
		}
		return &tableFile{data: data, size: len(data)}, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &tableFile{file: file, size: int(info.Size())}, nil
}

// close has no error, because a file that is only read loses nothing.
func (f *tableFile) close() {
	if f.file != nil {
		_ = f.file.Close()
	}
	_ = f.data.Close()
}

// failedRead is the value of the panic that stands for the memory fault of a map.
type failedRead struct{}

// isFailedRead reports whether the value of a panic says that the disk has not delivered.
func isFailedRead(cause any) bool {
	_, isFault := cause.(interface{ Addr() uintptr })
	return isFault || cause == failedRead{}
}

// read returns the bytes between two offsets. It panics if they are not in the file, or cannot be
// read.
func (f *tableFile) read(from, to int) []byte {
	if f.file == nil {
		return f.data[from:to:f.size]
	}
	if from < 0 || to > f.size {
		panic("beyond the file")
	}
	data := make([]byte, to-from)
	if _, err := f.file.ReadAt(data, int64(from)); err != nil {
		panic(failedRead{})
	}
	return data
}

// readIndex is the function readIndex, but reads only the end of the file.
func (f *tableFile) readIndex() summed {
	trailer := max(f.size-trailerSize, 0)
	rest, _ := cutChecksum(f.read(trailer, f.size))
	if len(rest) < 4 {
		return summed{}
	}
	length := int64(binary.BigEndian.Uint32(rest[len(rest)-4:]))
	from := int(max(int64(trailer)-length, 0))
	stored := readIndex(f.read(from, f.size))
	stored.at += from
	return stored
}
