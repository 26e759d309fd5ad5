package mapped

import (
	"fmt"
	"os"

	"github.com/dgraph-io/ristretto/v2/z"
)

// File is the content of a file that is mapped for reading. It takes no file descriptor. A read of
// a page that the disk does not deliver causes a memory fault.
type File []byte

// Open maps a file.
func Open(path string) (File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return nil, err
	}
	data, err := z.Mmap(file, false, info.Size())
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", path, err)
	}
	return data, nil
}

// ReadAtRandom keeps the kernel from reading ahead. Other maps of the file are not affected.
func (f File) ReadAtRandom() { _ = z.Madvise(f, false) } // it is only advice

// Close ends the mapping.
func (f File) Close() error {
	if len(f) == 0 {
		return nil
	}
	return z.Munmap(f)
}
