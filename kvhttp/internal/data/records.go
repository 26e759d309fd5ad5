package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/jsonvalue"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
	"github.com/hessonite/kv/internal/table/rawtable"
)

const (
	// indexPatience is how long a write waits until a program has indexed its marked records.
	indexPatience = 5 * time.Second
	indexPoll     = 20 * time.Millisecond
)

// loadRecord imports a record with its index entries.
func (w *writing) loadRecord(tx *kv.Tx, e admin.Entry, s *step) error {
	var p *rawtable.Place
	r, err := rawtable.Decode(e.Key, e.Value)
	if err == nil {
		p, err = rawtable.Open(tx, e.Key)
	}
	switch {
	case err != nil:
	case format.CoversSequence(e.Key, p.Item.Value, e.Value):
		s.Same++
	case w.Overwrite || !p.Item.Exists():
		r.Expires = expiry(e)
		p.RankImported(r)
		if r, err = p.Put(*r, e.Indexes); err == nil {
			s.Done++
			if r.Indexed.Marked() {
				s.marked = append(s.marked, tentative{p, r})
			}
		}
	case p.Old.Version == r.Version && bytes.Equal(p.Old.Data, r.Data):
		s.Same++
		if p.Old.Indexed.Marked() {
			s.Unindexed++
		}
	default:
		s.LeftOut = append(s.LeftOut, admin.LeftOut{Key: e.Key, Why: otherValue})
	}
	if rawtable.Refused(err) {
		s.LeftOut, err = append(s.LeftOut, admin.LeftOut{Key: e.Key, Why: err.Error()}), nil
	}
	return err
}

// tentative is a record that was written with a mark.
type tentative struct {
	before  *rawtable.Place
	written *format.Record
}

// untouched reports whether no program has indexed the record. A program rewrites it with all the
// indexes that it has. The table may have others.
func (t tentative) untouched(it kv.Item) bool {
	return t.written.Indexed.Marked() && t.before.Is(t.written, it.Value)
}

// risky reports whether the record may have another one's key in a unique index.
func (t tentative) risky() bool { return t.before.MayBeDuplicate(t.written) }

// takeBack restores what the key has held, and reports whether the record was still untouched.
func (w *writing) takeBack(ctx context.Context, t tentative) (undone bool, _ error) {
	err := w.n.Transact(ctx, func(tx *kv.Tx) error {
		p, err := rawtable.Open(tx, t.before.Item.Key)
		if undone = err == nil && t.untouched(p.Item); undone && t.before.Item.Exists() {
			_, err = p.Put(*t.before.Old, t.before.Indexes())
		} else if undone {
			p.Delete()
		}
		return err
	})
	return undone, err
}

const notProvenUnique = "another record may have its key in a unique index that is newer than " +
	"the export, or no running program has that index"

// awaitIndexes waits until programs have indexed the records, so that an import does not outrun
// them. It takes back those that could be duplicates, and counts the others.
func (w *writing) awaitIndexes(ctx context.Context, left []tentative) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if len(left) > 0 && (!w.noIndexer || slices.ContainsFunc(left, tentative.risky)) {
		w.noIndexer = !eventually(ctx, func() bool {
			left = slices.DeleteFunc(left, func(t tentative) bool {
				it, err := w.n.Lookup(ctx, t.before.Item.Key)
				return errors.Is(err, kv.ErrNotFound) || err == nil && !t.untouched(it)
			})
			return len(left) == 0
		})
	}
	for _, t := range left {
		if !t.risky() {
			w.outcome.Unindexed++
		} else if undone, err := w.takeBack(ctx, t); err != nil {
			return err
		} else if undone {
			w.outcome.Done--
			w.outcome.LeftOut = append(w.outcome.LeftOut,
				admin.LeftOut{Key: t.before.Item.Key, Why: notProvenUnique})
		}
	}
	return nil
}

func eventually(ctx context.Context, holds func() bool) bool {
	for end := time.Now().Add(indexPatience); !holds(); {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(indexPoll):
		}
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// correct gives a record another value. Only a program with the table's type can tell its index
// keys. So correct marks the record, and takes the change back unless such a program indexes it.
func (w *writing) correct(ctx context.Context, e admin.Entry) error {
	var before *rawtable.Place
	var written *format.Record
	err := w.n.Transact(ctx, func(tx *kv.Tx) (err error) {
		if before, err = rawtable.Open(tx, e.Key); err != nil {
			return err
		} else if !before.Item.Exists() {
			return &kv.ConflictError{Key: e.Key}
		}
		next := *before.Old
		next.Data = e.Value
		if err = w.checkVersion(before.Item); err == nil {
			err = checkValue(next.ID, before.Old.Data, next.Data)
		}
		if err == nil {
			written, err = before.Put(next, nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	t := tentative{before, written}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	w.outcome.Done = 1
	if eventually(ctx, func() bool {
		it, err := w.n.Lookup(ctx, e.Key, kv.Linearizable())
		w.outcome.Version = it.Version
		return err == nil && !t.untouched(it)
	}) {
		return nil
	}
	switch undone, err := w.takeBack(ctx, t); {
	case err != nil:
		return admin.Errorf(admin.Unknown,
			"the record is changed, but not indexed, and that could "+
				"not be taken back: %v", err)
	case undone:
		w.outcome.Done = 0
		return fmt.Errorf("the change was taken back, because no program has indexed the record "+
			"within %v: another record has its key in a unique index, the value does not fit the "+
			"table's type, or no running program has prepared the table", indexPatience)
	}
	return nil
}

// checkValue catches the slips that no program would notice in time. A table with another codec
// than JSON gets no check.
func checkValue(id string, old, next []byte) error {
	if !json.Valid(old) {
		return nil
	}
	if !json.Valid(next) {
		return errors.New("nothing was changed: the record is JSON, and the new value is not")
	}
	if err := jsonvalue.AddedFlaw(next, old); err != nil {
		return fmt.Errorf("nothing was changed, because %w", err)
	}
	var before, after any
	_, _ = json.Unmarshal(old, &before), json.Unmarshal(next, &after) // both are valid
	if !sameTypes(before, after) {
		return errors.New("nothing was changed: a field would get another JSON type than it has")
	}
	had, has := leaves(old), leaves(next)
	for _, encoded := range keypart.Split(id) {
		part := fmt.Sprint(keypart.Parse(encoded))
		if slices.Contains(had, part) && !slices.Contains(has, part) {
			return fmt.Errorf("nothing was changed: the new value lacks %.100q, which is a "+
				"part of the record's ID; give the whole value, with the same ID", part)
		}
	}
	return nil
}

// leaves returns the strings and numbers in a JSON text.
func leaves(text []byte) (all []string) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		all = append(all, fmt.Sprint(token))
	}
	return all
}

// sameTypes compares the types of two JSON values, as far as both have them. null fits any type.
func sameTypes(a, b any) bool {
	if a == nil || b == nil {
		return true
	} else if reflect.TypeOf(a) != reflect.TypeOf(b) {
		return false
	}
	switch a := a.(type) {
	case map[string]any:
		for name, v := range a {
			if !sameTypes(v, b.(map[string]any)[name]) {
				return false
			}
		}
	case []any:
		return len(a) == 0 || len(b.([]any)) == 0 || sameTypes(a[0], b.([]any)[0])
	}
	return true
}
