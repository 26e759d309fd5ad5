package kvtable

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// This file has the stored format, which docs/reference/formats.md describes.

// Limits of a table. Whatever is above them is refused with kv.ErrTooLarge.
const (
	MaxRecordSize = 1 << 20 // bytes of an encoded value, together with its index keys
	MaxKeySize    = 4 << 10 // bytes of Key.String, for an ID or an index key
	MaxIndexKeys  = 256     // of one record, in all indexes together
	MaxLimit      = 10_000  // records in a page
)

// layout makes the keys of one table. It is the table's prefix.
type layout string

func (l layout) records() string             { return string(l) + "r/" }
func (l layout) entries(index string) string { return string(l) + "i/" + index + "/" }
func (l layout) claims(index string) string  { return string(l) + "u/" + index + "/" }
func (l layout) allMarks() string            { return string(l) + "m/" }
func (l layout) marks(index string) string   { return l.allMarks() + index + "/" }

func (l layout) record(id Key) []byte { return []byte(l.records() + id.text) }

// entry exists for each key that a record has in an index.
func (l layout) entry(index string, key, id Key) []byte {
	return []byte(l.entries(index) + place(key, id))
}

// claim holds the ID of the record that has a key of a unique index.
func (l layout) claim(index string, key Key) []byte { return []byte(l.claims(index) + key.text) }

// mark says that a program without the index has written the record.
func (l layout) mark(index string, id Key) []byte { return []byte(l.marks(index) + id.text) }

// built holds the number of an index that may answer queries. It sorts before the marks, so that
// one scan reads both.
func (l layout) built(index string) []byte { return []byte(l.marks(index)) }

// progress holds the key of the last record that a build has passed.
func (l layout) progress(x storedIndex) []byte {
	return fmt.Appendf(nil, "%sb/%s/%d/%t", l, x.Name, x.Number, x.Unique)
}

// schemas returns, for each shard, the key of its copy of the schema.
func (l layout) schemas() [][]byte {
	keys := make([][]byte, cluster.NumShards)
	for tag, left := 0, len(keys); left > 0; tag++ {
		key := []byte(string(l) + "s/{" + strconv.Itoa(tag) + "}")
		if shard := cluster.KeySlot(key).Shard(); keys[shard] == nil {
			keys[shard], left = key, left-1
		}
	}
	return keys
}

// place is where a record stands in an index. The space sorts below every part, so equal keys sort
// by ID, and before longer keys.
func place(key, id Key) string { return key.text + " " + id.text }

func parsePlace(place string) (key, id Key) {
	key.text, id.text, _ = strings.Cut(place, " ")
	return key, id
}

// record is what the store holds under an ID.
type record struct {
	id      Key
	version int
	indexed []indexed
	data    []byte
	expires time.Time // that of the store's entry; zero: never
}

// indexed is what a record has in one index.
type indexed struct {
	number  int   // of the index
	keys    []Key // sorted; each has an entry
	claimed bool  // each has a claim too
	marked  bool  // they may be those of an earlier value
}

const (
	recordFormat = "1 "
	endOfHead    = " $ "
)

// in returns what the record has in an index, or nil. The record may be nil.
func (r *record) in(number int) *indexed {
	if r != nil {
		for i := range r.indexed {
			if r.indexed[i].number == number {
				return &r.indexed[i]
			}
		}
	}
	return nil
}

func (x *indexed) has(key Key) bool { return x != nil && slices.Contains(x.keys, key) }

// encode returns text such as: 1 0 $1u ann@example.com# $2 !b42# $ {"ID":"ann",…}
func (r *record) encode() []byte {
	b := append(make([]byte, 0, 128+len(r.data)), recordFormat...)
	b = strconv.AppendInt(b, int64(r.version), 10)
	for _, x := range r.indexed {
		if b = strconv.AppendInt(append(b, " $"...), int64(x.number), 10); x.claimed {
			b = append(b, 'u')
		}
		if x.marked {
			b = append(b, 'm')
		}
		for _, k := range x.keys {
			b = append(append(b, ' '), k.text...)
		}
	}
	return append(append(b, endOfHead...), r.data...)
}

// parse returns the record in an entry of the store, or nil if that holds nothing.
func (l layout) parse(it kv.Item) (*record, error) {
	if !it.Exists() {
		return nil, nil
	}
	r := &record{id: Key{string(it.Key[len(l.records()):])}, expires: it.ExpiresAt}
	if !r.decode(it.Value) {
		return nil, fmt.Errorf("%w: %q holds no record in a format that this release knows",
			ErrSchema, it.Key)
	}
	return r, nil
}

func (r *record) decode(b []byte) bool {
	b, known := bytes.CutPrefix(b, []byte(recordFormat))
	head, data, whole := bytes.Cut(b, []byte(endOfHead))
	word, rest, more := strings.Cut(string(head), " ")
	version, err := strconv.Atoi(word)
	r.version, r.data = version, data
	for more && err == nil {
		word, rest, more = strings.Cut(rest, " ")
		if number, begins := strings.CutPrefix(word, "$"); begins {
			var x indexed
			number, x.marked = strings.CutSuffix(number, "m")
			number, x.claimed = strings.CutSuffix(number, "u")
			x.number, err = strconv.Atoi(number)
			r.indexed = append(r.indexed, x)
		} else if last := len(r.indexed) - 1; last >= 0 && word != "" {
			r.indexed[last].keys = append(r.indexed[last].keys, Key{word})
		} else {
			return false
		}
	}
	return known && whole && err == nil
}
