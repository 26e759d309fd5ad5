package write

import (
	"bytes"
	"slices"
	"sync"

	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// scratch is memory that one write needs besides its operations.
type scratch struct {
	recs    []record.Record
	one     [1]record.Record
	index   map[string]int   // of recs by key, in large batches
	need    int              // how many bytes the records took or needed
	now     int64            // the time by which its uses were found, or 0
	request *request.Request // of the write; may be nil
	try     *request.Try     // likewise
	writer  conflict.Writer
	wait    *conflict.Wait // goes with errWaits
}

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

func (sc *scratch) reset() {
	clear(sc.one[:])
	sc.recs, sc.index = sc.one[:0], nil
}

// add appends the record of an operation. of is the number of operations: an index is worth its
// cost only if there are many.
func (sc *scratch) add(r record.Record, of int) {
	if len(sc.recs) == len(sc.one) {
		sc.recs = slices.Grow(sc.recs, of) // for the others, and a receipt
	}
	if of > 32 {
		if sc.index == nil {
			sc.index = make(map[string]int, of)
		}
		sc.index[string(r.Key)] = len(sc.recs)
	}
	sc.recs = append(sc.recs, r)
}

// find returns the index of a key's record, or -1.
func (sc *scratch) find(key []byte) int {
	if sc.index != nil {
		if i, ok := sc.index[string(key)]; ok {
			return i
		}
		return -1
	}
	for i := range sc.recs {
		if bytes.Equal(sc.recs[i].Key, key) {
			return i
		}
	}
	return -1
}
