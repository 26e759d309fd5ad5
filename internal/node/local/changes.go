package local

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// A copy keeps no more changes than this. Beyond that it answers no read until they are settled.
const (
	maxChanges     = 1 << 16
	maxChangeBytes = 32 << 20 // of their records, which the keys keep in memory
)

// change is a record of the log that is not settled.
type change struct {
	key  []byte // part of the frame that has brought it
	lsn  cluster.LSN
	came time.Duration // counted from the beginning of the copy
	size int32
	slot cluster.Slot
}

// changes are the records that are not settled, in the order of the log.
type changes struct {
	list  []change
	first int // those before it in list are settled
	bytes int
	// unknown is the LSN up to which any key may have a change that is not listed.
	unknown cluster.LSN
	// last has the last LSN of each key, among the changes before indexed. Only readers fill it, so
	// that a replica without any pays next to nothing.
	last    map[string]cluster.LSN
	indexed int
}

func (c *changes) add(r *record.Record, now time.Duration) {
	size := r.Size()
	c.list = append(c.list, change{r.Key, r.LSN, now, int32(size), r.Slot})
	c.bytes += size
	if len(c.list)-c.first > maxChanges || c.bytes > maxChangeBytes {
		c.forget(r.LSN)
	}
}

// forget notes that anything may have changed up to an LSN.
func (c *changes) forget(lsn cluster.LSN) { *c = changes{unknown: lsn} }

// settle drops the changes up to an LSN.
func (c *changes) settle(lsn cluster.LSN) {
	for ; c.first < len(c.list) && c.list[c.first].lsn <= lsn; c.first++ {
		ch := &c.list[c.first]
		if c.first < c.indexed && c.last[string(ch.key)] <= lsn {
			delete(c.last, string(ch.key))
		}
		c.bytes, ch.key = c.bytes-int(ch.size), nil
	}
	if c.first > len(c.list)/2 {
		n := copy(c.list, c.list[c.first:])
		clear(c.list[n:])
		c.list = c.list[:n]
		c.indexed = max(0, c.indexed-c.first)
		c.first = 0
	}
}

// age returns for how long the oldest change has waited to be settled, or 0 if there is none.
func (c *changes) age(now time.Duration) time.Duration {
	if c.first == len(c.list) {
		return 0
	}
	return now - c.list[c.first].came
}

// lastOf returns the LSN of the last change to one of the keys, or 0.
func (c *changes) lastOf(keys []storage.Key) (lsn cluster.LSN) {
	for c.indexed = max(c.indexed, c.first); c.indexed < len(c.list); c.indexed++ {
		if c.last == nil {
			c.last = map[string]cluster.LSN{}
		}
		c.last[string(c.list[c.indexed].key)] = c.list[c.indexed].lsn
	}
	for _, k := range keys {
		lsn = max(lsn, c.last[string(k.Key)])
	}
	return lsn
}

// in returns the changes that a query may pass.
func (c *changes) in(q *scan.KeyQuery) (found []change) {
	for _, ch := range c.list[c.first:] {
		if q.Has(ch.key) && q.Slots.Has(ch.slot) {
			found = append(found, ch)
		}
	}
	return found
}

// intents are the keys that transactions across groups have prepared to write.
type intents struct {
	byRecord map[intentRecord][]string
	keys     map[string]int // in how many intents each one is
}

// intentRecord is where an intent is stored.
type intentRecord struct {
	slot cluster.Slot
	n    uint16
}

func (in *intents) add(at intentRecord, writes []record.Record) {
	in.end(at)
	if in.byRecord == nil {
		in.byRecord, in.keys = map[intentRecord][]string{}, map[string]int{}
	}
	for i := range writes {
		key := string(writes[i].Key)
		in.byRecord[at] = append(in.byRecord[at], key)
		in.keys[key]++
	}
}

func (in *intents) end(at intentRecord) {
	for _, key := range in.byRecord[at] {
		in.keys[key]--
		if in.keys[key] == 0 {
			delete(in.keys, key)
		}
	}
	delete(in.byRecord, at)
}

// endAll ends the intents of a shard that is emptied.
func (in *intents) endAll(shard cluster.Shard) {
	for at := range in.byRecord {
		if at.slot.Shard() == shard {
			in.end(at)
		}
	}
}

func (in *intents) hasAny(keys []storage.Key) bool {
	for _, k := range keys {
		if in.keys[string(k.Key)] > 0 {
			return true
		}
	}
	return false
}

// in returns the keys that a query may pass, as changes that never settle.
func (in *intents) in(q *scan.KeyQuery) (found []change) {
	for at, keys := range in.byRecord {
		for i := 0; i < len(keys) && q.Slots.Has(at.slot); i++ {
			if key := []byte(keys[i]); q.Has(key) {
				found = append(found, change{key: key, lsn: never})
			}
		}
	}
	return found
}

// never is an LSN that no log reaches.
const never = cluster.LSN(1<<63 - 1)
