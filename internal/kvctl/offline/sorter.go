package offline

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"io"
	"os"
	"slices"

	"github.com/hessonite/kv/internal/storage/record"
)

// sorter sorts records by their keys, and keeps the last one of each key. It writes sorted runs to
// one temporary file, and merges them.
type sorter struct {
	runBytes int // how much it sorts in memory

	held  []item
	bytes int

	file *os.File
	key  cipher.Block // of the file, because the source may be encrypted; it dies with the process
	ends []int64      // of the runs
}

// item is the place of a record among all (8 bytes), and the encoded record.
type item []byte

func (it item) place() uint64  { return binary.BigEndian.Uint64(it) }
func (it item) record() []byte { return it[8:] }

// compareItems puts the last record of a key first.
func compareItems(a, b item) int {
	return cmp.Or(bytes.Compare(record.KeyOf(a.record()), record.KeyOf(b.record())),
		cmp.Compare(b.place(), a.place()))
}

func (s *sorter) add(place uint64, encoded []byte) error {
	it := append(binary.BigEndian.AppendUint64(make(item, 0, 8+len(encoded)), place), encoded...)
	s.held = append(s.held, it)
	s.bytes += len(it) + 32
	if s.bytes < s.runBytes {
		return nil
	}
	return s.spill()
}

// spill sorts the held items, and appends them to the file as one run.
func (s *sorter) spill() (err error) {
	if s.file == nil {
		secret := make([]byte, 32)
		rand.Read(secret)
		s.key, err = aes.NewCipher(secret)
		if err != nil {
			return err
		}
		s.file, err = os.CreateTemp("", "kvctl-sort-")
		if err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // where that works, not even a kill leaves the file
	}
	slices.SortFunc(s.held, compareItems)
	w := bufio.NewWriterSize(cipher.StreamWriter{S: s.stream(len(s.ends)), W: s.file}, 256<<10)
	for _, it := range s.held {
		_, _ = w.Write(it) // Flush has the error
	}
	if err := w.Flush(); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.ends = append(s.ends, end)
	s.held = nil
	s.bytes = 0
	return err
}

func (s *sorter) stream(run int) cipher.Stream {
	iv := make([]byte, aes.BlockSize)
	binary.BigEndian.PutUint64(iv, uint64(run))
	return cipher.NewCTR(s.key, iv)
}

// run reads a sorted sequence of items. It holds the next one only up to the end of its key, so
// that many runs with long values need little memory.
type run struct {
	r    *bufio.Reader
	head item
}

// advance returns io.EOF at the end.
func (r *run) advance() error {
	start, err := r.r.Peek(8 + record.HeaderSize)
	if err != nil {
		return err
	}
	offset, length := record.HeadOf(item(start).record()).Key()
	r.head = make(item, 8+offset+length)
	_, err = io.ReadFull(r.r, r.head)
	return err
}

// take returns the whole of the next item.
func (r *run) take() (item, error) {
	it := make(item, 8+min(record.SizeOf(r.head.record()), record.MaxSize))
	_, err := io.ReadFull(r.r, it[copy(it, r.head):])
	return it, err
}

// each calls f with the last record of each key, in the order of the keys.
func (s *sorter) each(f func(item) error) error {
	var last []byte
	first := func(it item) error {
		key := record.KeyOf(it.record())
		if bytes.Equal(key, last) {
			return nil
		}
		last = key
		return f(it)
	}
	if s.file != nil {
		if err := s.spill(); err != nil {
			return err
		}
		return s.merge(first)
	}
	slices.SortFunc(s.held, compareItems)
	for _, it := range s.held {
		if err := first(it); err != nil {
			return err
		}
	}
	return nil
}

// merge calls f with the items of all runs, in their order.
func (s *sorter) merge(f func(item) error) error {
	var runs []*run // by their heads, in descending order
	advance := func(r *run) error {
		err := r.advance()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		i, _ := slices.BinarySearchFunc(runs, r,
			func(a, b *run) int { return compareItems(b.head, a.head) })
		runs = slices.Insert(runs, i, r)
		return nil
	}
	var begin int64
	for i, end := range s.ends {
		part := cipher.StreamReader{S: s.stream(i),
			R: io.NewSectionReader(s.file, begin, end-begin)}
		if err := advance(&run{r: bufio.NewReaderSize(part, 8<<10)}); err != nil {
			return err
		}
		begin = end
	}
	for len(runs) > 0 {
		r := runs[len(runs)-1]
		runs = runs[:len(runs)-1]
		it, err := r.take()
		if err != nil {
			return err
		}
		if err := f(it); err != nil {
			return err
		}
		if err := advance(r); err != nil {
			return err
		}
	}
	return nil
}

func (s *sorter) close() {
	if s.file != nil {
		_ = s.file.Close()
		_ = os.Remove(s.file.Name())
	}
}
