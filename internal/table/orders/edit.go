package orders

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file stores the text that an operator has given a record. Decoding ignores what it does not
// know, so most of it makes sure that no change is lost without a word.

// maxProbed is how many changed fields checkEffects tries. It decodes the record for each.
const maxProbed = 64

// edit takes the order and stores the value in one transaction.
func (o *recordOrder) edit(ctx context.Context) (err error) {
	defer steps.RecoverAsError(&err)
	err = o.step(ctx, func(tx *kv.Tx) error {
		if err := o.take(tx, format.Answer{}); err != nil {
			return err
		}
		old, err := o.record(tx)
		if err != nil {
			return err
		}
		if old.Digest() != o.Was {
			return errOutdated
		}
		v, err := decodeEdit(o.table, old, []byte(o.Value))
		if err != nil {
			return err
		}
		if err := o.checkExpiry(old, v, tx.Now()); err != nil {
			return err
		}
		if err := o.table.Put(tx, v, true); err != nil {
			return table.NamingRecords(err)
		}
		stored, err := o.table.Read(tx, o.id, new(format.Record))
		if err != nil {
			return err
		}
		if stored != nil { // it may have expired just now
			o.answer(tx, format.Answer{Stored: stored.Digest()})
		}
		return nil
	})
	if err != nil {
		return err
	}
	o.log()
	return nil
}

// checkExpiry keeps an edit from deleting its record, as a slip in a year would. old is nil for an
// insertion.
func (o *recordOrder) checkExpiry(old *format.Record, v any, now time.Time) error {
	if o.table.Options.Expires == nil {
		return nil
	}
	expires := o.table.ExpiryOf(v)
	if expires.IsZero() || o.table.KeepsExpiry(old, expires) {
		return nil
	}
	when := expires.UTC().Format(time.RFC3339)
	if old == nil && !expires.After(now) {
		return fmt.Errorf("the record would expire at %s, which is past; leave it out", when)
	}
	if !expires.After(now) {
		return fmt.Errorf("the record would expire at %s, which is past; to delete it, use "+
			"`kvctl record delete`", when)
	}
	if o.Shorten || old == nil {
		return nil
	}
	if old.Expires.IsZero() {
		return fmt.Errorf("%w: at %s in place of never", errShortens, when)
	}
	if expires.Before(old.Expires) {
		return fmt.Errorf("%w: at %s in place of %s", errShortens, when,
			old.Expires.UTC().Format(time.RFC3339))
	}
	return nil
}

// decodeEdit returns the value of an edited text, and fails if a change in it would be lost. The
// text has the version of the record that it replaces.
func decodeEdit(t *table.Table, old *format.Record, text []byte) (any, error) {
	if old.Version > t.Options.Version {
		return nil, fmt.Errorf("%w: the record has version %d, and the program only %d",
			table.ErrSchema, old.Version, t.Options.Version)
	}
	v := t.NewValue()
	if err := t.Convert(v, old.Version, text); err != nil {
		return nil, fmt.Errorf("%w: it cannot decode the text: %w", table.ErrSchema, err)
	}
	if id := t.ID(v); id.Text != old.ID {
		return nil, fmt.Errorf("the text has the ID %s, and the record %s; an ID cannot change",
			id.Quoted(), table.Key{Text: old.ID}.Quoted())
	}
	before, after := minimalJSON(old.Data), minimalJSON(text)
	isUpgraded := old.Version < t.Options.Version && t.Options.Upgrade != nil
	if t.Options.Codec != nil || isUpgraded {
		return v, checkEffects(t, old.Version, before, after, v)
	}
	return v, checkFields(t, old.ID, before, after, v)
}

// decodeInsertion returns the value of a new record's text, and fails if a part of it would be
// lost. version is the one for which the text was written.
func decodeInsertion(t *table.Table, version int, text []byte) (any, error) {
	if version != t.Options.Version {
		return nil, fmt.Errorf("%w: the text is for version %d, and the program has version %d",
			table.ErrSchema, version, t.Options.Version)
	}
	if t.Options.Codec != nil {
		return nil, errors.New("the table has a Codec, so only its program can insert records")
	}
	v, err := t.DecodeData(text)
	if err != nil {
		return nil, fmt.Errorf("%w: it cannot decode the text: %w", table.ErrSchema, err)
	}
	return v, checkFields(t, t.ID(v).Text, []byte("{}"), minimalJSON(text), v)
}

// minimalJSON takes out white space and needless escapes, so that equal values have equal bytes.
func minimalJSON(data []byte) []byte {
	text := jsontext.Value(data).Clone()
	if err := text.Format(); err != nil {
		return data
	}
	return text
}

// checkFields fails if a text adds, changes or removes a field that the type lacks. Put would keep
// such a field as it is.
func checkFields(t *table.Table, id string, before, after []byte, v any) error {
	known, err := jsonvalue.Text(v)
	if err != nil {
		return err
	}
	withUnknownOf := func(text []byte) (table.JSONNode, error) {
		rec := &format.Record{ID: id, Version: t.Options.Version, Data: text}
		merged, err := t.KeepUnknown(rec, known)
		if err != nil {
			return table.JSONNode{}, err
		}
		return table.ParseJSON(merged), nil
	}
	kept, err := withUnknownOf(before)
	if err != nil {
		return err
	}
	wanted, err := withUnknownOf(after)
	if err != nil {
		return fmt.Errorf("%w: its type has no place for a part of the text, or takes two fields "+
			"for one", table.ErrSchema)
	}
	lost := differences("", kept, wanted)
	if lost == nil { // it has passed over the new fields that hold zero
		fields := jsonvalue.FieldsOf(t.ValueType)
		had := fields.Held(before)
		paths := slices.Sorted(maps.Keys(fields.Held(after)))
		lost = slices.DeleteFunc(paths, func(path string) bool {
			_, wasThere := had[path]
			return wasThere || fields.Knows(path)
		})
	}
	if len(lost) > 0 {
		return fmt.Errorf("%w: its type lacks these fields, so it cannot add, change or remove "+
			"them: %.500s; use the names that the JSON has",
			table.ErrSchema, strings.Join(lost, ", "))
	}
	return nil
}

// differences returns the paths at which two values differ. An absent field equals one with zero.
func differences(path string, a, b table.JSONNode) (paths []string) {
	switch {
	case bytes.Equal(a.Text, b.Text):
	case a.Is('{') && b.Is('{'):
		for _, f := range pairFields(a, b) {
			field := strings.TrimPrefix(path+"."+f.name, ".")
			paths = append(paths, differences(field, f.a, f.b)...)
		}
	case a.Is('[') && b.Is('[') && len(a.Parts) == len(b.Parts):
		for i := range a.Parts {
			element := fmt.Sprintf("%s[%d]", path, i)
			paths = append(paths, differences(element, a.Parts[i], b.Parts[i])...)
		}
	case (!a.Absent() && !a.IsZero()) || (!b.Absent() && !b.IsZero()):
		paths = []string{path}
	}
	return paths
}

// fieldPair is a field in two objects, of which one may lack it.
type fieldPair struct {
	name string
	a, b table.JSONNode
}

func pairFields(a, b table.JSONNode) (pairs []fieldPair) {
	for _, part := range a.Parts {
		pairs = append(pairs, fieldPair{name: part.Name, a: part})
	}
	inA := a.ByName()
	for _, part := range b.Parts {
		if i, found := inA[part.Name]; found {
			pairs[i].b = part
		} else {
			pairs = append(pairs, fieldPair{name: part.Name, b: part})
		}
	}
	return pairs
}

// checkEffects fails if a Codec or an Upgrade ignores a change in a text. No type tells which
// fields they read. So it undoes the change of each outermost field in turn, and fails if the value
// stays the same.
func checkEffects(t *table.Table, version int, before, after []byte, v any) error {
	old, next := table.ParseJSON(before), table.ParseJSON(after)
	if !old.Is('{') || !next.Is('{') {
		return nil
	}
	changed := slices.DeleteFunc(pairFields(old, next),
		func(f fieldPair) bool { return bytes.Equal(f.a.Text, f.b.Text) })
	if len(changed) > maxProbed {
		return fmt.Errorf("the text changes %d fields; change at most %d at a time",
			len(changed), maxProbed)
	}
	for _, f := range changed {
		parts := slices.DeleteFunc(slices.Clone(next.Parts),
			func(part table.JSONNode) bool { return part.Name == f.name })
		if !f.a.Absent() {
			parts = append(parts, f.a)
		}
		undone := t.NewValue()
		if err := t.Convert(undone, version, table.JoinJSON('{', parts, '}')); err != nil {
			continue // the change has an effect: without it, the text cannot be read
		}
		if reflect.DeepEqual(undone, v) {
			return fmt.Errorf("%w: it ignores the change of the field %.100q in a record of "+
				"version %d", table.ErrSchema, f.name, version)
		}
	}
	return nil
}
