package format

import (
	"bytes"
	"iter"
	"strconv"
)

// Raw is a record of which only the parts are parsed that are asked for. Most readers need one
// listing or only the value. It is the stored text behind the format, and shares its memory.
type Raw []byte

// Raw returns the value of a record as a Raw. It checks only the format.
func (l Layout) Raw(value []byte) (Raw, error) {
	rest, known := bytes.CutPrefix(value, []byte(l.recordFormat()))
	if !known {
		return nil, ErrFormat
	}
	return rest, nil
}

// Value returns the encoded value and its version. It does not notice listings that are malformed.
func (r Raw) Value() (version int, data []byte, _ error) {
	word, rest, more := cutListing(r)
	for more && !endsHead(rest) {
		_, rest, more = cutListing(rest)
	}
	version, err := strconv.Atoi(string(word))
	if !more || err != nil {
		return 0, nil, ErrFormat
	}
	return version, rest[1:], nil
}

// endsHead takes what follows a " $", and reports whether that was part of endOfHead.
func endsHead(rest []byte) bool { return len(rest) > 0 && rest[0] == ' ' }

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
	for _, rest, more := cutListing(r); more && !endsHead(rest); {
		var listing []byte
		listing, rest, more = cutListing(rest)
		// Most are ruled out by their first digit. One that begins with none is for Atoi to judge.
		if len(listing) > 0 && listing[0] != digits[0] && '1' <= listing[0] && listing[0] <= '9' {
			continue
		}
		word, keys, _ := bytes.Cut(listing, []byte(" "))
		word, marked := bytes.CutSuffix(word, []byte("m"))
		word, _ = bytes.CutSuffix(word, []byte("u"))
		if n, err := strconv.Atoi(string(word)); err == nil && n == number {
			return RawListing{Found: true, Marked: marked, keys: keys}
		}
	}
	return RawListing{}
}

// cutListing is bytes.Cut at the " $" that begins a listing. It looks for the rarer of the two.
func cutListing(b []byte) (before, after []byte, found bool) {
	for from := 0; ; {
		i := bytes.IndexByte(b[from:], '$')
		if i < 0 {
			return b, nil, false
		}
		i += from
		if i > 0 && b[i-1] == ' ' {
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
			key, rest, _ = bytes.Cut(rest, []byte(" "))
			if !yield(key) {
				return
			}
		}
	}
}

// AppendRecord appends the key of a record, as Record returns it.
func (l Layout) AppendRecord(dst, id []byte) []byte { return l.appendRecord(dst, string(id)) }
