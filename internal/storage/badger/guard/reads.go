package guard

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Reads verifies the parts of the tables on which one read of Badger depends. It has its own map of
// each table, for which the kernel does not read ahead. So a check before a lookup also fetches the
// few pages that Badger is about to need. Badger's own maps keep their read-ahead, which scans and
// compactions need.
//
// The checks return the tables that are suspect. A table may also be suspect because a compaction
// has just removed it, so [Tables.Verify] has the last word.
type Reads struct {
	dir string
	key *pb.DataKey
	// runs holds each table of level 0 by itself, and each other level in the order of its keys.
	runs      atomic.Pointer[[][]*readTable]
	levelZero atomic.Int64

	mu     sync.Mutex // of Refresh and Close; it is taken before that of a table
	tables map[uint64]*readTable
}

// NewReads returns the checks for the tables in dir, which know no table before Refresh. key is nil
// unless the database is encrypted.
func NewReads(dir string, key *pb.DataKey) *Reads {
	r := &Reads{dir: dir, key: key}
	r.runs.Store(new([][]*readTable))
	return r
}

// Refresh takes over the present tables of the database. Later ones are not checked until the next
// call.
func (r *Reads) Refresh(db *badger.DB) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replace(db.Tables())
}

// LevelZero returns how many tables level 0 had at the last Refresh.
func (r *Reads) LevelZero() int { return int(r.levelZero.Load()) }

// Close unmaps all tables.
func (r *Reads) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replace(nil)
}

func (r *Reads) replace(list []badger.TableInfo) {
	if len(list) == len(r.tables) &&
		!slices.ContainsFunc(list, func(t badger.TableInfo) bool { return r.tables[t.ID] == nil }) {
		return
	}
	slices.SortFunc(list, func(a, b badger.TableInfo) int {
		return cmp.Or(cmp.Compare(a.Level, b.Level), y.CompareKeys(a.Left, b.Left))
	})
	r.levelZero.Store(int64(sort.Search(len(list), func(i int) bool { return list[i].Level > 0 })))
	var runs [][]*readTable
	tables := make(map[uint64]*readTable, len(list))
	for i, info := range list {
		t := r.tables[info.ID]
		if t == nil {
			t = &readTable{id: info.ID, path: table.NewFilename(info.ID, r.dir), key: r.key,
				first: y.ParseKey(info.Left), last: y.ParseKey(info.Right)}
		}
		tables[t.id] = t
		if i == 0 || info.Level == 0 || info.Level != list[i-1].Level {
			runs = append(runs, nil)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], t)
	}
	r.runs.Store(&runs)
	for id, t := range r.tables {
		if tables[id] == nil {
			t.close()
		}
	}
	r.tables = tables
}

// CheckKey checks what a lookup of a key at a version reads.
func (r *Reads) CheckKey(key []byte, version uint64) (suspects []uint64) {
	hash := y.Hash(key)
	sound := func(x *tableIndex) bool { return x.checkKey(key, hash, version) }
	for _, run := range *r.runs.Load() {
		suspects = appendSuspects(suspects, overlapping(run, key, key, false), sound)
	}
	return suspects
}

// CheckRange checks what an iterator reads between two keys, both of which are in the range. That
// includes the nearest key of each run on either side: a flipped bit may move it into the range, or
// before it, where it ends the iteration.
func (r *Reads) CheckRange(first, last []byte) (suspects []uint64) {
	if bytes.Compare(first, last) > 0 { // the iteration has ended at such a key
		first, last = last, first
	}
	from, to := y.KeyWithTs(first, newest), y.KeyWithTs(last, 0)
	sound := func(x *tableIndex) bool { return x.checkRange(from, to) }
	for _, run := range *r.runs.Load() {
		suspects = appendSuspects(suspects, overlapping(run, first, last, true), sound)
	}
	return suspects
}

// CheckSeek checks what an iterator reads first if it begins at a key.
func (r *Reads) CheckSeek(key []byte, reverse bool) (suspects []uint64) {
	at := y.KeyWithTs(key, newest)
	for _, run := range *r.runs.Load() {
		i := firstReaching(run, key)
		if reverse && (i == len(run) || bytes.Compare(run[i].first, key) > 0) {
			i--
		}
		if i >= 0 && i < len(run) &&
			!run[i].check(func(x *tableIndex) bool { return x.checkRange(at, at) }) {
			suspects = append(suspects, run[i].id)
		}
	}
	return suspects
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

func appendSuspects(suspects []uint64, tables []*readTable, sound func(*tableIndex) bool) []uint64 {
	for _, t := range tables {
		if !t.check(sound) {
			suspects = append(suspects, t.id)
		}
	}
	return suspects
}
