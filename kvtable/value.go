package kvtable

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// decode returns the value of a record, upgraded if it is older.
func (t *Table[T]) decode(r *record) (v T, err error) {
	if r.version < t.options.Version && t.options.Upgrade != nil {
		v, err = t.options.Upgrade(r.version, r.data)
	} else {
		v, err = t.decodeData(r.data)
	}
	if err != nil {
		err = fmt.Errorf("%w: record %q of table %q, version %d, cannot be decoded: %w",
			ErrSchema, r.id, t.name, r.version, err)
	}
	return v, err
}

func (t *Table[T]) decodeData(data []byte) (v T, err error) {
	if t.options.Codec != nil {
		return t.options.Codec.Decode(data)
	}
	return jsonvalue.Unmarshal[T](&t.jsonTypes, data)
}

// encode returns the bytes of a value. It refuses one that would come back changed from JSON. With
// any codec it refuses one that would come back with other keys, because nobody could find that
// record, or mend its indexes.
func (t *Table[T]) encode(v T) (data []byte, err error) {
	if t.options.Codec != nil {
		data, err = t.options.Codec.Encode(v)
	} else {
		data, err = jsonvalue.Marshal(&t.jsonTypes, v)
	}
	if len(data) > MaxRecordSize {
		return nil, t.tooLarge(t.id(v), "bytes", MaxRecordSize)
	}
	var back T
	if err == nil {
		back, err = t.decodeData(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: a value of table %q: %w", kv.ErrInvalid, t.name, err)
	}
	differs := func(x *Index[T]) bool { return !slices.Equal(x.keysOf(v), x.keysOf(back)) }
	if t.id(v) != t.id(back) || slices.ContainsFunc(t.indexes, differs) {
		return nil, fmt.Errorf("%w: the keys of record %q of table %q change when it is encoded; "+
			"is a field not exported, or a string no UTF-8?", kv.ErrInvalid, t.id(v), t.name)
	}
	return data, nil
}

func (t *Table[T]) tooLarge(id Key, what string, limit int) error {
	return fmt.Errorf("%w: record %.100q of table %q has more than %d %s",
		kv.ErrTooLarge, id, t.name, limit, what)
}
