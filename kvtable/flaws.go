package kvtable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file keeps out of a table the JSON that exports would have to pass over. Earlier releases
// have stored such records, and these can still be updated, and copied by a migration.

// flawsNote is the key of a transaction's note of the flawed records that it has read.
type flawsNote struct{}

// noteFlaws lets a transaction write the flaws of a record that it has read, also to other records.
func (t *table) noteFlaws(tx kv.Reader, rec *record) {
	if !t.jsonTypes.MayHaveFlaws(t.valueType) || jsonvalue.IsSound(rec.Data) {
		return
	}
	if t.options.Codec != nil && !json.Valid(rec.Data) {
		return
	}
	notes := doorOf(tx).Notes()
	read, _ := notes.Get(flawsNote{}).([][]byte)
	notes.Keep(flawsNote{}, append(slices.Clip(read), bytes.Clone(rec.Data)))
}

// checkFlaws refuses a draft that adds a flaw to what is stored. old may be nil.
func (t *table) checkFlaws(tx *kv.Tx, old *record, d draft) error {
	if t.options.Codec != nil || !t.jsonTypes.MayHaveFlaws(t.valueType) {
		return nil
	}
	earlier, _ := doorOf(tx).Notes().Get(flawsNote{}).([][]byte)
	if old != nil {
		earlier = append(slices.Clip(earlier), old.Data)
	}
	if err := jsonvalue.AddedFlaw(d.data, earlier...); err != nil {
		return fmt.Errorf("%w: record %.200s of table %q: %w; store such data as []byte",
			kv.ErrInvalid, d.id.quoted(), t.name, err)
	}
	return nil
}
