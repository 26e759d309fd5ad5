package bulkread

import (
	"errors"
	"slices"
	"sync"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/tableformat"
)

const (
	// manyAtOnce is how many values one request asks for, if it can be repeated with fewer. The
	// cache of a primary answers that many.
	manyAtOnce = 1000
	// fewAtOnce is how many of the largest records fit into one answer.
	fewAtOnce = kv.MaxValueSize/tableformat.MaxRecordSize - 4
)

// batch is the memory for one request.
type batch struct {
	keys   [][]byte
	buf    []byte // holds the keys
	values List
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// Values calls f with what each of n keys holds, in their order, until f returns false. key appends
// one of the keys to dst. The value is nil if the key holds nothing, and is valid only during f. No
// value may be larger than a record. expiresAt is in Unix milliseconds, or 0.
//
// It returns how many values f has got straight from the cache. The others cost at least five times
// as much.
func Values(
	r kv.Reader, n int, key func(dst []byte, i int) []byte,
	f func(i int, value []byte, expiresAt int64) bool,
) (cached int, _ error) {
	b := batches.Get().(*batch)
	defer batches.Put(b)
	// An answer that is too large would spoil a transaction, which has no direct door.
	here, _ := doorOf(r).(direct)
	size := fewAtOnce
	if here != nil {
		size = manyAtOnce
	}
	for first := 0; first < n; {
		b.begin(first, min(first+size, n), key)
		if here != nil && here.CachedValues(&b.values, b.keys) {
			for i := range b.keys {
				cached++
				if value, expiresAt := b.value(i); !f(first+i, value, expiresAt) {
					return cached, nil
				}
			}
			first += len(b.keys)
			continue
		}
		items, err := r.GetMany(b.keys)
		if errors.Is(err, kv.ErrTooLarge) && len(b.keys) > fewAtOnce {
			size = fewAtOnce
			continue
		} else if err != nil {
			return cached, err
		}
		for i := range items {
			if !f(first+i, valueOf(&items[i]), expiryOf(&items[i])) {
				return cached, nil
			}
		}
		first += len(b.keys)
	}
	return cached, nil
}

// begin empties the batch, and gives it the keys from one number up to another.
func (b *batch) begin(from, to int, key func(dst []byte, i int) []byte) {
	b.keys, b.buf = b.keys[:0], b.buf[:0]
	b.values.Reset()
	for i := from; i < to; i++ {
		start := len(b.buf)
		b.buf = key(b.buf, i)
		b.keys = append(b.keys, slices.Clip(b.buf[start:]))
	}
}

func (b *batch) value(i int) (_ []byte, expiresAt int64) {
	if expiresAt = b.values.ExpiresAt(i); expiresAt == storage.Missing {
		return nil, 0
	}
	return notNil(b.values.At(i)), expiresAt
}

func valueOf(it *kv.Item) []byte {
	if !it.Exists() {
		return nil
	}
	return notNil(it.Value)
}

func notNil(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}
