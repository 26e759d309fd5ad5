package tableformat

import (
	"bytes"
	"iter"
	"strconv"
)

// Raw is a record whose listings are parsed only when they are asked for. Parsing all of them takes
// a fifth of a scan, and most readers need one or none. It shares the memory of the stored value.
type Raw struct {
	Version  int
	Data     []byte // the encoded value
	listings []byte // each begins with beginOfListing
}

const beginOfListing = " $"

// Split is DecodeInto without an allocation. It does not notice listings that are malformed.
func (l Layout) Split(value []byte) (Raw, error) {
	value, known := bytes.CutPrefix(value, []byte(l.recordFormat()))
	head, data, whole := cutHead(value)
	word := head
	if end := bytes.IndexByte(head, ' '); end >= 0 {
		word = head[:end]
	}
	version, err := strconv.Atoi(string(word))
	if !known || !whole || err != nil {
		return Raw{}, ErrFormat
	}
	return Raw{Version: version, Data: data, listings: head[len(word):]}, nil
}

// cutHead is bytes.Cut at endOfHead. It looks for the rarest of the three bytes.
func cutHead(b []byte) (head, data []byte, found bool) {
	for rest, more := b, true; more; {
		if _, rest, more = cutListing(rest); more && len(rest) > 0 && rest[0] == ' ' {
			return b[:len(b)-len(rest)-len(beginOfListing)], rest[1:], true
		}
	}
	return b, nil, false
}

// RawListing is what a Raw has in one index.
type RawListing struct {
	Found  bool // the record has a listing for the index, though perhaps without a key
	Marked bool // as in Listing
	keys   []byte
}

// In returns what the record has in an index.
func (r Raw) In(number int) RawListing {
	var buf [20]byte
	digits := strconv.AppendInt(buf[:0], int64(number), 10)
	for rest, more := bytes.CutPrefix(r.listings, []byte(beginOfListing)); more; {
		var listing []byte
		// Most are ruled out by their first digit. One that begins with none is for Atoi to judge.
		if listing, rest, more = cutListing(rest); len(listing) > 0 && listing[0] != digits[0] &&
			'1' <= listing[0] && listing[0] <= '9' {
			continue
		}
		word, keys, _ := bytes.Cut(listing, []byte(" "))
		word, marked := bytes.CutSuffix(word, []byte("m"))
		word, _ = bytes.CutSuffix(word, []byte("u"))
		if n, err := strconv.Atoi(string(word)); n == number && err == nil {
			return RawListing{Found: true, Marked: marked, keys: keys}
		}
	}
	return RawListing{}
}

// cutListing is bytes.Cut at beginOfListing. It looks for the rarer of the two bytes.
func cutListing(b []byte) (before, after []byte, found bool) {
	for from := 0; ; {
		i := bytes.IndexByte(b[from:], '$')
		if i < 0 {
			return b, nil, false
		} else if i += from; i > 0 && b[i-1] == ' ' {
			return b[:i-1], b[i+1:], true
		}
		from = i + 1
	}
}

// Keys yields the keys, as Listing.Keys has them.
func (x RawListing) Keys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := x.keys; len(rest) > 0; {
			var key []byte
			if key, rest, _ = bytes.Cut(rest, []byte(" ")); !yield(key) {
				return
			}
		}
	}
}

// Has reports whether the record has a key in the index.
func (x RawListing) Has(key string) bool {
	for k := range x.Keys() {
		if string(k) == key {
			return true
		}
	}
	return false
}

// HasPrefix reports whether one of the keys begins with a prefix.
func (x RawListing) HasPrefix(prefix string) bool {
	for k := range x.Keys() {
		if len(k) >= len(prefix) && string(k[:len(prefix)]) == prefix {
			return true
		}
	}
	return false
}

// AppendRecord appends the key of a record, as Record returns it.
func (l Layout) AppendRecord(dst, id []byte) []byte { return l.appendRecord(dst, string(id)) }
