package bulkread

import (
	"slices"
	"sync"

	"github.com/hessonite/kv"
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
// f may read and write through r. Some values were read before it has done so.
//
// For a planner, it returns how many values have come straight from the cache of this host, and
// about how many from its disk. Those cost a hundred times as much. Elsewhere both are 0.
func Values(
	r kv.Reader, n int, key func(dst []byte, i int) []byte,
	f func(i int, value []byte, expiresAt int64) bool,
) (cached, fromDisk int, _ error) {
	b := batches.Get().(*batch)
	defer batches.Put(b)
	here, _ := doorOf(r).(direct)
	requests := NewRequests(r)
	for first := 0; first < n; {
		b.begin(first, min(first+requests.Size(), n), key)
		done, lacking := false, 0
		if here != nil {
			done, lacking = here.CachedValues(&b.values, b.keys)
		}
		var items []kv.Item
		if !done {
			var err error
			items, err = requests.Next(b.keys)
			if err != nil {
				return cached, fromDisk, err
			}
			b.keys = b.keys[:len(items)]
			fromDisk += min(lacking, len(items))
		}
		for i := range b.keys {
			var goOn bool
			if done {
				cached++
				goOn = f(first+i, notNil(b.values.At(i)), b.values.ExpiresAt(i))
			} else {
				goOn = f(first+i, valueOf(&items[i]), expiryOf(&items[i]))
			}
			if !goOn {
				return cached, fromDisk, nil
			}
		}
		first += len(b.keys)
	}
	return cached, fromDisk, nil
}

// AllExist reports whether the cache of this host shows that each of n keys holds something. It
// copies no value. False means only that the caller has to use Values.
func AllExist(r kv.Reader, n int, key func(dst []byte, i int) []byte) bool {
	here, ok := doorOf(r).(direct)
	if !ok {
		return false
	}
	b := batches.Get().(*batch)
	defer batches.Put(b)
	for first := 0; first < n; first += manyAtOnce {
		b.begin(first, min(first+manyAtOnce, n), key)
		hasAll, _ := here.CachedValues(nil, b.keys)
		if !hasAll {
			return false
		}
	}
	return true
}

// begin empties the batch, and gives it the keys from one number up to another.
func (b *batch) begin(from, to int, key func(dst []byte, i int) []byte) {
	b.keys = b.keys[:0]
	b.buf = b.buf[:0]
	b.values.Reset()
	for i := from; i < to; i++ {
		start := len(b.buf)
		b.buf = key(b.buf, i)
		b.keys = append(b.keys, slices.Clip(b.buf[start:]))
	}
}

// valueOf returns the value of an item, which is nil only if its key holds nothing.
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
