package table

import (
	"bytes"
	"reflect"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// dryRunNote is the key of the note that a transaction is within DryRun.
type dryRunNote struct{}

// DryRun calls f, takes back what that has written to the transaction, and reports whether any of
// it differed from what was stored. After an error, the transaction must not commit.
func DryRun(tx *kv.Tx, f func() error) (differs bool, _ error) {
	notes := DoorOf(tx).Notes()
	ahead := notes.Get(RangeNote{})
	notes.Keep(dryRunNote{}, true)
	differs, err := hook.DryRun(tx, f)
	notes.Reset() // they may describe the writes that were taken back, such as a sequence's number
	notes.Keep(RangeNote{}, ahead)
	return differs, err
}

// isIdleInDryRun reports whether a dry run would store the value that a record has. Such a write is
// left out, because it may change bytes that mean nothing, such as the order of the fields.
func (t *Table) isIdleInDryRun(tx *kv.Tx, old *format.Record, d Draft) bool {
	return old != nil && DoorOf(tx).Notes().Get(dryRunNote{}) != nil &&
		old.Version == t.Options.Version && t.HasValue(old, d)
}

// HasValue reports whether this program reads the value of a draft from a record.
func (t *Table) HasValue(old *format.Record, d Draft) bool {
	if old.Version == t.Options.Version && bytes.Equal(old.Data, d.Data) {
		return true
	}
	v, err := t.Decode(old)
	if err != nil {
		return false
	}
	if t.Options.Codec == nil {
		data, _ := jsonvalue.Text(v)
		return bytes.Equal(data, d.Data)
	}
	want, err := t.DecodeData(d.Data) // a codec need not give a value the same bytes each time
	return err == nil && reflect.DeepEqual(v, want)
}
