package kvtable

import (
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// decode returns the value of a record, upgraded if it is older.
func (t *Table[T]) decode(r *record) (v T, err error) {
	if v, err = t.convert(r.version, r.data); err != nil {
		err = fmt.Errorf("%w: record %q of table %q, version %d, cannot be decoded: %w",
			ErrSchema, r.id, t.name, r.version, err)
	}
	return v, err
}

func (t *Table[T]) convert(version int, data []byte) (T, error) {
	if version < t.options.Version && t.options.Upgrade != nil {
		return t.options.Upgrade(version, data)
	} else if version <= t.options.Version || t.options.Codec != nil {
		return t.decodeData(data)
	}
	v, unknown, err := jsonvalue.UnmarshalKnown[T](&t.jsonTypes, data)
	if len(unknown) == 0 {
		return v, err
	} else if err := t.checkNewer(data); err != nil {
		return *new(T), err
	}
	return v, nil
}

func (t *Table[T]) decodeData(data []byte) (v T, err error) {
	if t.options.Codec != nil {
		return t.options.Codec.Decode(data)
	}
	return jsonvalue.Unmarshal[T](&t.jsonTypes, data)
}

// draft is a value that is ready to be written. It shares no memory with the value.
type draft struct {
	id      Key
	data    []byte
	keys    [][]string // for each declared index
	expires time.Time  // if the table has Options.Expires
}

// encode returns the draft of a value. It refuses one that would come back changed from JSON. With
// any codec it refuses one that would come back with other keys, because nobody could find that
// record, or mend its indexes.
func (t *Table[T]) encode(v T) (d draft, err error) {
	if d.id = t.id(v); d.id.isNone() {
		return d, fmt.Errorf("%w: a record of table %q has the zero Key or a nil pointer as its ID",
			kv.ErrInvalid, t.name)
	} else if len(d.id.text) > MaxKeySize {
		return d, t.tooLarge(d.id, "bytes in its ID", MaxKeySize)
	}
	if t.options.Codec != nil {
		d.data, err = t.options.Codec.Encode(v)
		d.data = slices.Clone(d.data) // it may be a field of the value
	} else {
		d.data, err = jsonvalue.Marshal(&t.jsonTypes, v)
	}
	if len(d.data) > MaxRecordSize {
		return d, t.tooLarge(d.id, "bytes", MaxRecordSize)
	}
	var back T
	if err == nil {
		back, err = t.decodeData(d.data)
	}
	if err != nil {
		return d, fmt.Errorf("%w: a value of table %q: %w", kv.ErrInvalid, t.name, err)
	}
	same := d.id == t.id(back)
	d.keys = make([][]string, len(t.indexes))
	for i, x := range t.indexes {
		d.keys[i] = x.keysOf(v)
		same = same && slices.Equal(d.keys[i], x.keysOf(back))
	}
	if !same {
		return d, fmt.Errorf("%w: the keys of record %q of table %q change when it is encoded; "+
			"is a field not exported, or a string no UTF-8?", kv.ErrInvalid, d.id, t.name)
	}
	t.seen.shapes.note(d.id.text)
	if t.options.Expires != nil {
		d.expires = t.options.Expires(v).Truncate(time.Millisecond) // the store would round up
	}
	return d, nil
}

func (t *Table[T]) tooLarge(id Key, what string, limit int) error {
	return fmt.Errorf("%w: record %.100q of table %q has more than %d %s",
		kv.ErrTooLarge, id, t.name, limit, what)
}
