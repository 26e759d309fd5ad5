package boltcheck

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
)

// bbolt trusts its pages. It follows a page that names itself as its child until memory runs out,
// and it overwrites a page that is in the list of free pages by mistake. So before bbolt reads a
// file, this code walks the tree with bounds, and compares it with that list: each page must be in
// one of the two, once.

// Kinds of pages, and offsets within them.
const (
	branchPage = 1
	leafPage   = 2
	freePages  = 16
	pageHead   = 16
	elementLen = 16
	isBucket   = 1      // flag of an element of a leaf page
	longList   = 0xffff // the number of free pages follows the page header
)

// pageWalk is one such walk. It panics if it finds something impossible, as Go does beyond the end
// of a page.
type pageWalk struct {
	file []byte
	size uint64 // size of a page
	seen []bool
}

// Pages verifies the pages of a file whose two meta pages are sound.
func Pages(f *os.File) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, cause)
		}
	}()
	a, b, err := readMetas(f)
	if err != nil {
		return err
	}
	if b.tx > a.tx {
		a = b
	}
	w := pageWalk{make([]byte, a.pages*uint64(a.pageSize)), uint64(a.pageSize),
		make([]bool, a.pages)}
	if _, err := io.ReadFull(io.NewSectionReader(f, 0, int64(len(w.file))), w.file); err != nil {
		return err
	}
	w.walk(w.take(a.root, branchPage|leafPage))
	w.free(w.take(a.free, freePages))
	for id := 2; id < len(w.seen); id++ {
		if !w.seen[id] {
			panic(fmt.Sprintf("page %d is neither free nor used", id))
		}
	}
	return nil
}

func (w *pageWalk) see(id uint64) {
	if id < 2 || w.seen[id] {
		panic(fmt.Sprintf("page %d is used twice", id))
	}
	w.seen[id] = true
}

// take returns a page together with the pages that continue it, and marks them as seen. The page
// must be of one of the kinds.
func (w *pageWalk) take(id uint64, kinds uint16) []byte {
	p := w.file[id*w.size:]
	kind, pages := binary.NativeEndian.Uint16(p[8:]), uint64(binary.NativeEndian.Uint32(p[12:]))+1
	if binary.NativeEndian.Uint64(p) != id || kind == 0 || kind&^kinds != 0 {
		panic(fmt.Sprintf("page %d has a wrong number or kind", id))
	}
	for i := range pages {
		w.see(id + i)
	}
	return p[: pages*w.size : pages*w.size]
}

// walk visits everything that a page of the tree refers to.
func (w *pageWalk) walk(p []byte) {
	branch := binary.NativeEndian.Uint16(p[8:]) == branchPage
	var last []byte
	for i := range int(binary.NativeEndian.Uint16(p[10:])) {
		e := p[pageHead+elementLen*i:]
		number := func(at int) uint64 { return uint64(binary.NativeEndian.Uint32(e[at:])) }
		at, size := number(4), number(8) // of the key, which the value follows in a leaf
		if branch {
			at, size = number(0), number(4)
		}
		key := e[at : at+size]
		if i > 0 && bytes.Compare(last, key) >= 0 {
			panic(fmt.Sprintf("%q comes behind %q", key, last))
		}
		last = key
		value := e[at+size:]
		switch {
		case branch:
			w.walk(w.take(binary.NativeEndian.Uint64(e[8:]), branchPage|leafPage))
		case number(0)&isBucket != 0:
			w.bucket(value[:number(12)])
		default:
			_ = value[:number(12)]
		}
	}
}

// bucket visits a bucket. It consists of the page number of its root, a counter, and, if it has no
// root, an inline page.
func (w *pageWalk) bucket(b []byte) {
	if root := binary.NativeEndian.Uint64(b); root != 0 {
		w.walk(w.take(root, branchPage|leafPage))
		return
	}
	if binary.NativeEndian.Uint16(b[pageHead+8:]) != leafPage {
		panic("an inline bucket has no leaf page")
	}
	w.walk(b[pageHead:len(b):len(b)])
}

func (w *pageWalk) free(p []byte) {
	n, ids := uint64(binary.NativeEndian.Uint16(p[10:])), p[pageHead:]
	if n == longList {
		n, ids = binary.NativeEndian.Uint64(ids), ids[8:]
	}
	for i := range n {
		w.see(binary.NativeEndian.Uint64(ids[8*i:]))
	}
}
