package guard

import (
	"bytes"
	"math"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

const newest = math.MaxUint64

// View is the tables that Reads knew at one moment.
//
// Its checks return the tables that are suspect. A table may also be suspect because a compaction
// has just removed it, so [Tables.Verify] has the last word. One that was corrected since that
// moment is suspect too, because a read may have met its damage. An error means that a file could
// not be opened, as when the process has no file descriptor left.
type View struct {
	list  *tableList
	mends uint64
	// Since leaves out the tables without a higher version, as SinceTs of an iterator does.
	Since uint64
}

// Has reports whether the view has a table.
func (v View) Has(id uint64) bool { return v.list.tables[id] != nil }

// Lacking has a bit for each of the first runs of a view that is proved to lack a key. Damage that
// comes later cannot hide the key there, so a second check of that key passes these runs by.
type Lacking uint64

// CheckKey checks what a lookup of a key at a version reads. It leaves out the runs in lacking, and
// adds those whose bounds or sound Bloom filters exclude the key.
func (v View) CheckKey(key []byte, version uint64, lacking *Lacking) (suspects []uint64, _ error) {
	hash := y.Hash(key)
	for i, run := range v.list.runs {
		bit := Lacking(1) << i
		if *lacking&bit != 0 {
			continue
		}
		tables := overlapping(run, key, key, false)
		excluded := 0
		var err error
		suspects, err = v.checkTables(suspects, tables, func(x *tableIndex) bool {
			absent, sound := x.checkKey(key, hash, version)
			if absent && sound {
				excluded++
			}
			return sound
		})
		if err != nil {
			return nil, err
		}
		if excluded == len(tables) {
			*lacking |= bit
		}
	}
	return suspects, nil
}

// CheckRange checks what an iterator reads between two keys, both of which are in the range. That
// includes the nearest key of each run on either side: a flipped bit may move it into the range, or
// before it, where it ends the iteration.
func (v View) CheckRange(first, last []byte) (suspects []uint64, _ error) {
	if bytes.Compare(first, last) > 0 { // the iteration has ended at such a key
		first, last = last, first
	}
	from, to := y.KeyWithTs(first, newest), y.KeyWithTs(last, 0)
	pick := func(run []*readTable) []*readTable { return overlapping(run, first, last, true) }
	return v.check(pick, func(x *tableIndex) bool { return x.checkRange(from, to) })
}

// CheckSeek checks what an iterator reads first if it begins at a key.
func (v View) CheckSeek(key []byte, reverse bool) (suspects []uint64, _ error) {
	at := y.KeyWithTs(key, newest)
	first := func(run []*readTable) []*readTable {
		i := firstReaching(run, key)
		if reverse && (i == len(run) || bytes.Compare(run[i].first, key) > 0) {
			i--
		}
		if i < 0 || i == len(run) {
			return nil
		}
		return run[i : i+1]
	}
	return v.check(first, func(x *tableIndex) bool { return x.checkRange(at, at) })
}

// check applies sound to the tables that pick takes from each run.
func (v View) check(
	pick func(run []*readTable) []*readTable, sound func(*tableIndex) bool,
) (suspects []uint64, err error) {
	for _, run := range v.list.runs {
		suspects, err = v.checkTables(suspects, pick(run), sound)
		if err != nil {
			return nil, err
		}
	}
	return suspects, nil
}

// checkTables applies sound to some tables, and appends those that are suspect.
func (v View) checkTables(
	suspects []uint64, tables []*readTable, sound func(*tableIndex) bool,
) ([]uint64, error) {
	for _, t := range tables {
		if v.Since > 0 && t.highest <= v.Since {
			continue
		}
		ok, err := t.check(sound)
		if err != nil {
			return nil, err
		}
		if !ok || t.mended.Load() > v.mends {
			suspects = append(suspects, t.id)
		}
	}
	return suspects, nil
}

// firstReaching returns the first table of a run that does not end before a key.
func firstReaching(run []*readTable, key []byte) int {
	return sort.Search(len(run), func(i int) bool { return bytes.Compare(run[i].last, key) >= 0 })
}

// overlapping returns the tables of a run that overlap a range. With beside, it adds those that
// have the nearest key on either side.
func overlapping(run []*readTable, first, last []byte, beside bool) []*readTable {
	from := firstReaching(run, first)
	to := from
	for to < len(run) && bytes.Compare(run[to].first, last) <= 0 {
		to++
	}
	if !beside {
		return run[from:to]
	}
	lacksBelow := from == to || bytes.Compare(run[from].first, first) >= 0
	lacksAbove := from == to || bytes.Compare(run[to-1].last, last) <= 0
	if lacksBelow && from > 0 {
		from--
	}
	if lacksAbove && to < len(run) {
		to++
	}
	return run[from:to]
}
