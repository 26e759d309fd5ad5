package storage

import "github.com/hessonite/kv/cluster"

// List holds keys or values in one buffer, so that thousands of them cost no allocation each, and
// give the garbage collector no pointer to follow. The zero value is empty.
//
// A List grows as a slice does. So a reader can add to a copy, and drop that to try again.
type List struct {
	data []byte
	ends []int // of each string in data
	// expiries ends with the last string that has an expiry. Most lists have none.
	expiries []int64
}

// Add appends a copy of a string. expiresAt is as in Entry.
func (l *List) Add(b []byte, expiresAt int64) {
	if expiresAt != 0 {
		l.expiries = append(l.expiries, make([]int64, len(l.ends)-len(l.expiries))...)
		l.expiries = append(l.expiries, expiresAt)
	}
	l.data = append(l.data, b...)
	l.ends = append(l.ends, len(l.data))
}

// Len returns the number of strings.
func (l *List) Len() int { return len(l.ends) }

// At returns a string. It shares the list's memory, and is valid until Reset.
func (l *List) At(i int) []byte {
	start, end := 0, l.ends[i]
	if i > 0 {
		start = l.ends[i-1]
	}
	return l.data[start:end:end]
}

// ExpiresAt returns what Add has got with a string.
func (l *List) ExpiresAt(i int) int64 {
	if i < len(l.expiries) {
		return l.expiries[i]
	}
	return 0
}

// Expires reports whether any string has an expiry.
func (l *List) Expires() bool { return len(l.expiries) > 0 }

// Size returns how many bytes of its memory the list uses.
func (l *List) Size() int { return len(l.data) + 8*(len(l.ends)+len(l.expiries)) }

// Reset empties the list, and keeps its memory.
func (l *List) Reset() { *l = List{l.data[:0], l.ends[:0], l.expiries[:0]} }

// Cache is implemented by engines that keep entries in a cache. Its methods show what Select and
// GetMany show, but only as far as the cache knows it. They never wait for the disk. They stop at
// an entry that expires up to now (Unix ms), because its reader has to have it deleted.
type Cache interface {
	// AppendKeys adds the first keys of a range to a list, at most q.Limit, each without its first
	// cut bytes. The prefix of the range has a {tag}. It returns whether those were all that there
	// are. If it returns false and has added nothing, the caller has to use Select.
	AppendKeys(to *List, q Query, cut int, now int64) (ended bool)
	// AppendValues adds what some keys hold at one moment, and returns the highest LSN among them.
	// If it lacks a value for some, the caller drops what was added, and uses GetMany. The list may
	// be nil, to learn only whether all keys hold something.
	AppendValues(to *List, keys []Key, now int64) (last cluster.LSN, lacking int)
}
