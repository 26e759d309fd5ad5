package cascade

import (
	"cmp"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// Delete deletes a record and its cascade in a transaction. The record need not exist.
func Delete(tx *kv.Tx, t *table.Table, id table.Key) error {
	if err := hook.BeginWrite(tx); err != nil {
		return err
	}
	defer hook.EndWrite(tx)
	if id.IsTooLong() {
		return nil
	}
	var space format.Record
	old, s, err := t.ReadToWrite(tx, id, &space)
	if err != nil {
		return err
	}
	if old == nil {
		return table.NoteKey(t, id, false)
	}
	if t.Referrers != nil || s.Referrers != nil || t.Sequences != nil {
		err = deleteWithCascade(tx, t, s, *old)
	} else {
		t.Keys.Delete(tx, s, old)
	}
	return cmp.Or(err, table.NoteKey(t, id, true))
}
