package badger

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// logEnd says that everything in the value logs up to number last has a version up to seq.
type logEnd struct{ last, seq uint64 }

var endsTable = crc32.MakeTable(crc32.Castagnoli)

// encodeEnds returns what META says about the value logs of a content. An end takes some four bytes:
// it is written as the distance from the one before it.
func encodeEnds(id uint64, ends []logEnd) []byte {
	b := binary.LittleEndian.AppendUint64(nil, id)
	var before logEnd
	for _, en := range ends {
		b = binary.AppendUvarint(b, en.last-before.last)
		b = binary.AppendUvarint(b, en.seq-before.seq)
		before = en
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, endsTable))
}

// decodeEnds returns the ends that belong to a content. It returns none if b is not whole or belongs
// to another one: the ends only save work.
func decodeEnds(id uint64, b []byte) (ends []logEnd) {
	n := len(b) - crc32.Size
	if n < 8 || binary.LittleEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], endsTable) ||
		binary.LittleEndian.Uint64(b) != id {
		return nil
	}
	d := layout.Decoder{Rest: b[8:n]}
	for en := (logEnd{}); len(d.Rest) > 0 && d.Err == nil; {
		en.last += d.Uint()
		en.seq += d.Uint()
		ends = append(ends, en)
	}
	if d.Err != nil {
		return nil
	}
	return ends
}

// noteEnds adds an end for the value logs before the newest one, unless there is one. META keeps it
// for the next process. On a full disk it may not, and the space has to be freed all the same.
func (e *Engine) noteEnds(r *renewal, newest uint64) error {
	if n := len(r.ends); n > 0 && r.ends[n-1].last >= newest-1 {
		return nil
	}
	c, seq := r.of, make(chan uint64, 1)
	if err := e.do(func(*content) error { seq <- c.seq; return nil }); err != nil {
		return err
	}
	r.ends = append(r.ends, logEnd{newest - 1, <-seq})
	if err := e.dir.change(func(m *metaData) { m.Ends = encodeEnds(c.id, r.ends) }); err != nil {
		e.log.Debug("cannot note what the value logs hold", "dir", e.o.Dir, "error", err)
	}
	return nil
}

// noteNext adds the next end if that value log has been finished.
func (e *Engine) noteNext(r *renewal) error {
	n := len(r.ends)
	if n == 0 {
		return nil
	}
	newest := r.ends[n-1].last + 2
	if _, err := os.Stat(valueLogPath(r.of.dir, newest)); err != nil {
		return nil //nolint:nilerr // it is still being written
	}
	return e.noteEnds(r, newest)
}

func valueLogPath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d.vlog", id))
}

// logUse says what the finished value logs hold, as a pass over the keys has found it.
type logUse struct {
	ends  []logEnd
	live  []int64          // bytes that live between the end before it and this one
	sizes map[uint64]int64 // of the logs
}

// worthIt returns up to which end the value logs should be renewed now. At least half of what they
// hold up to there is dead, and the rest fits into the room.
//
// While others are busy, it takes only what is cheap: at most an eighth lives. If the logs take more
// than two and a half times the live data, it takes as many of the oldest as bring them down to
// twice. If keys are overwritten at random, about a sixth of those lives. All that is worth it would
// be most of the live data each time. So that waits until others are no longer busy, and later is
// set.
func (u *logUse) worthIt(room int64, busy bool) (end logEnd, ok, later bool) {
	total, lives := int64(0), int64(0)
	for _, n := range u.sizes {
		total += n
	}
	for _, n := range u.live {
		lives += n
	}
	pressed := total > lives*5/2
	sizes := u.perEnd()
	size, rest := int64(0), int64(0) // up to the end
	for i, en := range u.ends {
		size, rest = size+sizes[i], rest+u.live[i]
		switch {
		case size == 0 || 2*rest > size || rest > room:
		case !busy || pressed || 8*rest <= size:
			end, ok = en, true
			pressed = pressed && total-size+rest > 2*lives
		default:
			later = true
		}
	}
	return end, ok, later
}

// perEnd returns the sizes of the value logs between each end and the one before it.
func (u *logUse) perEnd() []int64 {
	sizes := make([]int64, len(u.ends))
	for id, n := range u.sizes {
		i, _ := slices.BinarySearchFunc(u.ends, id, func(en logEnd, id uint64) int { return cmp.Compare(en.last, id) })
		if i < len(sizes) {
			sizes[i] += n
		}
	}
	return sizes
}
