package kvcache

import (
	"encoding/binary"
	"time"

	"github.com/hessonite/kv"
)

// What a key holds in the store begins with one of these bytes. Anything else counts as a miss.
// Numbers are uint64, big endian. Times are Unix ms.
//
// All that belongs to a key stands in that one entry. So whoever deletes it takes away the value,
// the old value and the claim in one step.
const (
	tagValue   = 1 // what Encode returned follows; only read, from stores below level 5
	tagMissing = 2 // the load returned kv.ErrNotFound
	tagClaim   = 3 // somebody loads, until the entry expires; its token follows, or any longer text
	tagShaped  = 4 // the shape, the end of the TTL, and what Encode returned
	tagRefresh = 5 // the token and the end of a claim, and then the same as after tagShaped
)

// entry is what a key holds in the store. The zero value is a key that holds nothing.
type entry struct {
	tag   byte
	value []byte
	shape uint64 // of the writer's type; zero if it has its own encoding
	// freshUntil is the end of the TTL. It is zero if the entry expires then. Only entries that
	// outlast their TTL store it.
	freshUntil int64

	token        uint64 // by which a flight knows its own claim; never zero then
	claimedUntil int64  // of tagRefresh

	version kv.Version
	expires time.Time
	asked   time.Duration // when the read began, by the cache's clock
}

func parseEntry(it kv.Item) entry {
	miss := entry{version: it.Version, expires: it.ExpiresAt}
	if len(it.Value) == 0 {
		return miss
	}
	e := miss
	rest := it.Value[1:]
	whole := true
	number := func() (n uint64) {
		if whole = whole && len(rest) >= 8; whole {
			n, rest = binary.BigEndian.Uint64(rest), rest[8:]
		}
		return n
	}
	switch e.tag = it.Value[0]; e.tag {
	case tagValue:
		e.value = rest
	case tagMissing:
		whole = len(rest) == 0
	case tagClaim:
		e.token, whole = number(), true
	case tagRefresh:
		e.token, e.claimedUntil = number(), int64(number())
		fallthrough
	case tagShaped:
		e.shape, e.freshUntil = number(), int64(number())
		e.value = rest
	default:
		whole = false
	}
	if !whole {
		return miss
	}
	return e
}

func (e *entry) bytes() []byte {
	b, number := []byte{e.tag}, binary.BigEndian.AppendUint64
	switch e.tag {
	case tagClaim:
		b = number(b, e.token)
	case tagRefresh:
		b = number(number(b, e.token), uint64(e.claimedUntil))
		fallthrough
	case tagShaped:
		b = number(number(b, e.shape), uint64(e.freshUntil))
	}
	return append(b, e.value...)
}

// isClaimed reports whether somebody loads. A claim that would never end does not count.
func (e *entry) isClaimed(now time.Time) bool {
	return !e.expires.IsZero() &&
		(e.tag == tagClaim || e.tag == tagRefresh && now.UnixMilli() < e.claimedUntil)
}

// left returns for how long the value stays younger than its TTL and grace together. It returns
// zero unless the entry outlasts its TTL.
func (e *entry) left(grace time.Duration, now time.Time) time.Duration {
	if e.freshUntil == 0 {
		return 0
	}
	return max(0, time.UnixMilli(e.freshUntil).Add(grace).Sub(now))
}
