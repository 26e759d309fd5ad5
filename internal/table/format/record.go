package format

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/table/keypart"
)

// ErrFormat means that a key or a value is not what package kvtable writes.
var ErrFormat = errors.New("it is no record of a table, in a format that this release knows")

// Record is what the store holds under an ID.
type Record struct {
	ID      string
	Version int
	Indexed Listings
	Data    []byte    // the encoded value
	Expires time.Time // that of the store's entry; zero: never

	// Rank is that of the declaration which gave the record its expiry. It counts only with HasRank.
	Rank    int
	HasRank bool
	Markers Markers

	// These two fields describe the write that stored the record, and Change.Write sets them.
	// IsMaintenance says that the write left the value as it was, and that no user asked for it.
	IsMaintenance bool
	// Created is an LSN at which the record already existed. It is 0 after an insert, for which the
	// version of the entry tells that.
	Created cluster.LSN

	// Entry is the version of the store's entry. It is zero if the record was not read from there.
	Entry kv.Version
}

// Listing is what a record has in one index.
type Listing struct {
	Number  int      // of the index
	Keys    []string // sorted; each has an entry. In a sum, they are made by Counted
	Claimed bool     // each has a claim too
	Marked  bool     // they may be those of an earlier value
}

// Listings are what a record has in all indexes.
type Listings []Listing

// In returns what the record has in an index, or nil.
func (all Listings) In(number int) *Listing {
	for i := range all {
		if all[i].Number == number {
			return &all[i]
		}
	}
	return nil
}

// Marked reports whether the record waits for a program to index it.
func (all Listings) Marked() bool {
	return slices.ContainsFunc(all, func(x Listing) bool { return x.Marked })
}

// Count returns the number of all keys.
func (all Listings) Count() (keys int) {
	for _, x := range all {
		keys += len(x.Keys)
	}
	return keys
}

// In returns what the record has in an index, or nil. The record may be nil.
func (r *Record) In(number int) *Listing {
	if r == nil {
		return nil
	}
	return r.Indexed.In(number)
}

// Has reports whether the record has a key in the index. The listing may be nil.
func (x *Listing) Has(key string) bool { return x != nil && slices.Contains(x.Keys, key) }

// keySet is for asking a listing for many keys.
type keySet struct {
	keys   []string
	sorted bool // a raw write may have left them in any order
}

// set returns the keys of the listing as a set. The listing may be nil.
func (x *Listing) set() keySet {
	if x == nil {
		return keySet{}
	}
	return keySet{x.Keys, len(x.Keys) > 8 && slices.IsSorted(x.Keys)}
}

func (s keySet) has(key string) bool {
	if !s.sorted {
		return slices.Contains(s.keys, key)
	}
	_, found := slices.BinarySearch(s.keys, key)
	return found
}

const endOfHead = " $ "

// recordFormat begins the value of a record. A release that knows no partitions would take the hash
// tag for a part of the ID, so those records have a format that it refuses.
func (l Layout) recordFormat() string {
	if l.Partitioned {
		return "2 "
	}
	return "1 "
}

// Encode returns text such as: 1 0 $1u ann@example.com# $2 !b42# $ {"ID":"ann",…}
func (l Layout) Encode(r *Record) []byte {
	size := len("1 99") + len(endOfHead) + len(r.Data) + r.stateSize()
	for _, x := range r.Indexed {
		size += len(" $99u")
		for _, key := range x.Keys {
			size += len(" ") + len(key)
		}
	}
	b := append(make([]byte, 0, size), l.recordFormat()...)
	b = strconv.AppendInt(b, int64(r.Version), 10)
	b = r.appendState(b)
	for _, x := range r.Indexed {
		b = strconv.AppendInt(append(b, " $"...), int64(x.Number), 10)
		if x.Claimed {
			b = append(b, 'u')
		}
		if x.Marked {
			b = append(b, 'm')
		}
		for _, key := range x.Keys {
			b = append(append(b, ' '), key...)
		}
	}
	return append(append(b, endOfHead...), r.Data...)
}

// Decode returns the record in an entry of the store, whose key begins with Records. It returns nil
// if the entry holds nothing. The error is ErrFormat, also for a record of the other layout.
func (l Layout) Decode(it kv.Item) (*Record, error) {
	if !it.Exists() {
		return nil, nil
	}
	r, err := l.DecodeValue(it.Key, it.Value)
	if err != nil {
		return nil, err
	}
	r.Expires = it.ExpiresAt
	r.Entry = it.Version
	return r, nil
}

// DecodeValue is Decode for a key and a value that do not come from the store.
func (l Layout) DecodeValue(key, value []byte) (*Record, error) {
	stored := key[len(l.Prefix)+len(recordsPart):]
	r := &Record{ID: keypart.Untagged(string(stored))}
	if !bytes.Equal(l.appendStored(make([]byte, 0, 64), r.ID), stored) {
		return nil, ErrFormat
	}
	if err := l.DecodeInto(r, value); err != nil {
		return nil, err
	}
	return r, nil
}

// DecodeInto decodes a value for a caller that knows the ID. It sets all that the value holds,
// in a record that has none of it yet.
func (l Layout) DecodeInto(r *Record, value []byte) error {
	value, known := bytes.CutPrefix(value, []byte(l.recordFormat()))
	if !known || !r.decode(value) {
		return ErrFormat
	}
	return nil
}

// decode parses what follows the format of a record, and reports whether it is well formed.
func (r *Record) decode(b []byte) bool {
	head, data, whole := bytes.Cut(b, []byte(endOfHead))
	word, rest, more := strings.Cut(string(head), " ")
	version, err := strconv.Atoi(word)
	r.Version, r.Data = version, data
	if more {
		var valid bool
		rest, more, valid = r.decodeState(rest)
		if !valid {
			return false
		}
	}
	var keys []string // of all listings, which share two allocations
	listings := strings.Count(rest, "$")
	if more {
		r.Indexed = make(Listings, 0, min(listings, MaxIndexKeys))
		keys = make([]string, 0, min(max(0, strings.Count(rest, " ")+1-listings), MaxWords))
	}
	for more && err == nil {
		word, rest, more = strings.Cut(rest, " ")
		if number, begins := strings.CutPrefix(word, "$"); begins {
			var x Listing
			number, x.Marked = strings.CutSuffix(number, "m")
			number, x.Claimed = strings.CutSuffix(number, "u")
			x.Number, err = strconv.Atoi(number)
			r.Indexed = append(r.Indexed, x)
			continue
		}
		last := len(r.Indexed) - 1
		if last < 0 || word == "" {
			return false
		}
		keys = append(keys, word)
		r.Indexed[last].Keys = slices.Clip(keys[len(keys)-1-len(r.Indexed[last].Keys):])
	}
	return whole && err == nil
}
