package sqlcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/kvctl/data"
	"github.com/hessonite/kv/internal/kvctl/sqlengine"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file runs a statement on a snapshot, and makes rows for the service of its changes.

// wholeValue is the hidden column that has the JSON of a record.
const wholeValue = "_json"

// checkTarget refuses the statements that cannot be carried out, before anything is read.
func checkTarget(target *sqlengine.Target) error {
	t := target.Table
	switch {
	case target.Conflict == "REPLACE":
		return errors.New("OR REPLACE would overwrite records that the statement has not read; " +
			"use UPDATE, and then INSERT OR IGNORE")
	case target.Conflict != "" && !ignores(target):
		return fmt.Errorf("%s takes no OR %s", target.Action, target.Conflict)
	case t.Codec && target.Action == sqlengine.Insert:
		return fmt.Errorf("table %s has a Codec, so only its program can insert records", t.Name)
	}
	for _, column := range target.Columns {
		switch {
		case column.Hidden && column.Name != wholeValue:
			return fmt.Errorf("column %s cannot be set, because it follows from the record's value",
				column.SQLName)
		case column.Hidden && len(target.Columns) > 1:
			return errors.New("set either _json or other columns")
		case !column.Hidden && t.Guessed:
			return fmt.Errorf("the types of the columns of table %s are not known, because a "+
				"program of v0.9 has started last; start one of this release", t.Name)
		}
	}
	return nil
}

// ignores reports whether the statement is an INSERT OR IGNORE.
func ignores(target *sqlengine.Target) bool {
	return target.Action == sqlengine.Insert && target.Conflict == "IGNORE"
}

// collect runs the statement on a new snapshot, and fills the list. It notes the values that their
// columns cannot take as refusals.
func (w *writer) collect(ctx context.Context) (err error) {
	if err := w.statement.Copy(ctx); err != nil {
		return err
	}
	if outdated := w.statement.Outdated(); outdated != nil {
		return fmt.Errorf("%s\nthe statement would misread them, so migrate the records first",
			strings.Join(outdated, "\n"))
	}
	w.unchanged = 0
	var place int64
	w.list.inTransaction(func() {
		for change, failure := range w.statement.Changes(ctx) {
			err = failure
			if err != nil || w.refusals.isFull() {
				return
			}
			place++
			w.addChange(change, place)
		}
	})
	return errors.Join(err, w.list.err())
}

// addChange adds a change to the list, to the refusals, or to the count of unchanged records.
func (w *writer) addChange(change sqlengine.Change, place int64) {
	r := listedRow{place: place}
	old := &format.Record{Data: []byte("{}")}
	if w.target.Action != sqlengine.Insert {
		var err error
		old, err = rawtable.Decode(change.Stored.Key, change.Stored.Value)
		if err != nil {
			w.refusals.add(data.Notation{}.Brief(change.Stored.Key), err.Error())
			return
		}
		r.id = string(keypart.ASCII(old.ID))
		r.Row = format.Row{ID: r.id, Was: old.Digest()}
	}
	var members []member
	if w.target.Action != sqlengine.Delete {
		var err error
		members, r.example, err = w.changedMembers(change)
		if err == nil && members == nil && w.target.Action == sqlengine.Update {
			w.unchanged++
			return
		}
		if err == nil {
			r.Value, err = w.newValue(old.Data, members)
		}
		if err != nil {
			w.refusals.add(r.name(), err.Error())
			return
		}
	}
	switch {
	case place-int64(w.unchanged) > maxExamples, w.target.Action == sqlengine.Insert:
		r.example = ""
	case w.target.Action == sqlengine.Delete:
		r.example = data.Shorten(strings.ToValidUTF8(string(old.Data), "?"), exampleLength)
	}
	w.list.add(r)
}

// changedMembers returns the columns that get another value, and describes that.
func (w *writer) changedMembers(change sqlengine.Change) (members []member, _ string, _ error) {
	var described []string
	for i, column := range w.target.Columns {
		next := change.New[i]
		var old any
		if change.Old != nil {
			old = change.Old[i]
			if reflect.DeepEqual(old, next) {
				continue
			}
		}
		if column.Hidden {
			column.Column = jsonvalue.Column{Name: wholeValue, Kind: jsonvalue.JSONColumn}
		}
		value, err := toJSON(column, next, old)
		if err != nil {
			return nil, "", err
		}
		if change.Old != nil {
			// The statement may spell the old value differently, as with the offset of a time.
			if was, err := toJSON(column, old, nil); err == nil && bytes.Equal(was, value) {
				continue
			}
			described = append(described, fmt.Sprintf("%s from %s to %s", column.SQLName,
				showIn(column, old), showIn(column, next)))
		}
		members = append(members, member{column, value})
	}
	return members, strings.Join(described, ", "), nil
}

// showIn returns the value of a column for an example.
func showIn(column sqlengine.Column, v any) string {
	if _, isText := v.(string); isText {
		return showValue(v)
	}
	return data.Shorten(sqlengine.Show(v, column.Kind), 60)
}

// newValue returns the JSON of a record whose members have changed.
func (w *writer) newValue(stored []byte, members []member) (string, error) {
	var value []byte
	var err error
	switch {
	case len(members) == 0 || !members[0].column.Hidden:
		value, err = patch(w.target.Table, stored, members)
	case json.Valid(stored):
		value = members[0].value
	default:
		err = errors.New("its value is no JSON; `kvctl set -record` takes the bytes of a Codec")
	}
	if len(value) > format.MaxRecordSize {
		err = fmt.Errorf("a record has at most %d MiB", format.MaxRecordSize>>20)
	}
	return string(value), err
}

// name returns how a message calls the row.
func (r listedRow) name() string {
	if r.id == "" {
		return fmt.Sprint("row ", r.place)
	}
	return "record " + data.Shorten(data.TypedID(parseID(r.id)), 200)
}

// parseID undoes keypart.ASCII.
func parseID(ascii string) string {
	var id []byte
	for _, part := range keypart.Split(ascii) {
		id = keypart.Append(id, keypart.Parse(part))
	}
	return string(id)
}
