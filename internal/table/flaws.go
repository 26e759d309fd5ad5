package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
)

// This file keeps out of a table the JSON that exports would have to pass over. Earlier releases
// have stored such records, and these can still be updated, and copied by a migration.

// flawsNote is the key of a transaction's note of the flawed records that it has read.
type flawsNote struct{}

// noteFlaws lets a transaction write the flaws of a record that it has read, also to other records.
func (t *Table) noteFlaws(tx kv.Reader, rec *format.Record) {
	if !t.jsonTypes.MayHaveFlaws(t.ValueType) || jsonvalue.IsSound(rec.Data) {
		return
	}
	if t.Options.Codec != nil && !json.Valid(rec.Data) {
		return
	}
	notes := DoorOf(tx).Notes()
	read, _ := notes.Get(flawsNote{}).([][]byte)
	notes.Keep(flawsNote{}, append(slices.Clip(read), bytes.Clone(rec.Data)))
}

// checkFlaws refuses a draft that adds a flaw to what is stored. old may be nil.
func (t *Table) checkFlaws(tx *kv.Tx, old *format.Record, d Draft) error {
	if t.Options.Codec != nil || !t.jsonTypes.MayHaveFlaws(t.ValueType) {
		return nil
	}
	earlier, _ := DoorOf(tx).Notes().Get(flawsNote{}).([][]byte)
	if old != nil {
		earlier = append(slices.Clip(earlier), old.Data)
	}
	if err := jsonvalue.AddedFlaw(d.Data, earlier...); err != nil {
		return fmt.Errorf("%w: record %.200s of table %q: %w; store such data as []byte",
			kv.ErrInvalid, d.ID.Quoted(), t.Name, err)
	}
	return nil
}
