package boltcheck

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
)

// A bbolt file begins with two meta pages that point to the root of all other pages. One belongs to
// the last transaction, the other to the one before. If the newer page is damaged, bbolt silently
// uses the older one, and the last transaction is lost. Neither page can be half written, because
// its relevant part lies within one sector.

const (
	metaAt    = 16 // offset within its page
	metaSize  = 64
	metaMagic = 0xED0CDAED
)

// meta is the content of a meta page.
type meta struct {
	pageSize uint32
	root     uint64 // page number of the tree's root
	free     uint64 // page number of the list of free pages
	pages    uint64 // least number of pages in the file
	tx       uint64
}

func readMeta(f *os.File, page int64) (m meta, err error) {
	var b [metaSize]byte
	if _, err := f.ReadAt(b[:], page+metaAt); err != nil {
		return m, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	sum := fnv.New64a()
	_, _ = sum.Write(b[:56])
	if binary.NativeEndian.Uint32(b[:]) != metaMagic ||
		binary.NativeEndian.Uint64(b[56:]) != sum.Sum64() {
		return m, fmt.Errorf("%w: the page at byte %d, which says where all others are, "+
			"is not as it was written", ErrDamaged, page)
	}
	at := func(i int) uint64 { return binary.NativeEndian.Uint64(b[i:]) }
	return meta{binary.NativeEndian.Uint32(b[8:]), at(16), at(32), at(40), at(48)}, nil
}

// readMetas reads both meta pages. Which of them is newer changes with each transaction.
func readMetas(f *os.File) (a, b meta, err error) {
	if a, err = readMeta(f, 0); err == nil {
		b, err = readMeta(f, int64(a.pageSize))
	}
	return a, b, err
}

// RewriteMetas writes both meta pages again, unchanged, and flushes them. Their last flush may have
// failed. What the process reads now may exist only in the machine's memory. The
// pages that they point to were flushed before them.
func RewriteMetas(f *os.File) error {
	a, err := readMeta(f, 0)
	if err != nil {
		return err
	}
	b := make([]byte, 2*a.pageSize)
	if _, err := f.ReadAt(b, 0); err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	return errors.Join(err, f.Sync())
}

// IsBlank reports whether the power failed while the file was being created: it has its initial
// length and holds only zeros.
func IsBlank(path string) bool {
	b, err := os.ReadFile(path)
	size := os.Getpagesize()
	return err == nil && len(b)%size == 0 && len(b) <= firstPages*size &&
		len(bytes.TrimLeft(b, "\x00")) == 0
}

// firstPages is the number of pages in a new bbolt file.
const firstPages = 4

// Metas verifies both meta pages, and that the file has all the pages that they count.
func Metas(f *os.File) error {
	a, b, err := readMetas(f)
	if err != nil {
		return err
	}
	if a.tx+1 != b.tx && b.tx+1 != a.tx {
		return fmt.Errorf("%w: its last transactions are %d and %d", ErrDamaged, a.tx, b.tx)
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if want := max(a.pages, b.pages) * uint64(a.pageSize); uint64(info.Size()) < want {
		return fmt.Errorf("%w: it has %d bytes, and had %d at least", ErrDamaged, info.Size(), want)
	}
	return nil
}
