package data

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawtable"
)

const (
	// indexPatience is how long a write waits until a program has indexed its marked records.
	indexPatience = 5 * time.Second
	indexPoll     = 20 * time.Millisecond
)

// loadRecord imports a record with its index entries.
func (w *writing) loadRecord(tx *kv.Tx, e admin.Entry, s *step) error {
	var p *rawtable.Place
	r, err := rawtable.Decode(e.Value)
	if err == nil {
		p, err = rawtable.Open(tx, e.Key)
	}
	switch {
	case err != nil:
	case w.Overwrite || !p.Item.Exists():
		if r, err = p.Put(r, e.Indexes, expiry(e)); err == nil {
			if s.Done++; r.Marked() {
				s.marked = append(s.marked, e.Key)
			}
		}
	case p.Old.SameValue(r):
		s.Same++
	default:
		s.LeftOut = append(s.LeftOut, admin.LeftOut{Key: e.Key, Why: otherValue})
	}
	if errors.Is(err, rawtable.ErrFormat) || errors.Is(err, rawtable.ErrTaken) {
		s.LeftOut, err = append(s.LeftOut, admin.LeftOut{Key: e.Key, Why: err.Error()}), nil
	}
	return err
}

// awaitIndexes returns how many of the records are still marked after indexPatience. The wait keeps
// an import from outrunning the programs that index.
func (w *writing) awaitIndexes(ctx context.Context, keys [][]byte) (left int) {
	w.noIndexer = w.noIndexer || len(keys) > 0 && !eventually(ctx, func() bool {
		items, err := w.n.GetMany(ctx, keys)
		if err == nil {
			keys = nil
		}
		for _, it := range items {
			if r, _ := rawtable.Decode(it.Value); r.Marked() {
				keys = append(keys, it.Key)
			}
		}
		return len(keys) == 0
	})
	return len(keys)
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
	var written rawtable.Record
	err := w.n.Transact(ctx, func(tx *kv.Tx) (err error) {
		if before, err = rawtable.Open(tx, e.Key); err != nil {
			return err
		} else if !before.Item.Exists() {
			return &kv.ConflictError{Key: e.Key}
		}
		next := before.Old
		next.Data = e.Value
		if err = w.checkVersion(before.Item); err == nil {
			err = checkValue(e.Key, before.Old.Data, next.Data)
		}
		if err == nil {
			written, err = before.Put(next, nil, before.Item.ExpiresAt)
		}
		return err
	})
	if err != nil {
		return err
	}
	// A program rewrites the record with all the indexes that it has. The table may have others.
	untouched := func(it kv.Item) bool { return written.Marked() && written.Is(it.Value) }
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	w.outcome.Done = 1
	if eventually(ctx, func() bool {
		it, err := w.n.Lookup(ctx, e.Key, kv.Linearizable())
		w.outcome.Version = it.Version
		return err == nil && !untouched(it)
	}) {
		return nil
	}
	var undone bool
	err = w.n.Transact(ctx, func(tx *kv.Tx) error {
		p, err := rawtable.Open(tx, e.Key)
		if undone = err == nil && untouched(p.Item); undone {
			_, err = p.Put(before.Old, before.Indexes(), before.Item.ExpiresAt)
		}
		return err
	})
	switch {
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
func checkValue(key, old, next []byte) error {
	if !json.Valid(old) {
		return nil
	}
	if !json.Valid(next) {
		return errors.New("nothing was changed: the record is JSON, and the new value is not")
	}
	had, has := leaves(old), leaves(next)
	_, id := rawtable.Locate(key)
	for part := range strings.SplitSeq(strings.TrimSuffix(id, "#"), "#") {
		if len(part) > 2 && part[0] == '!' {
			part = part[2:] // the digits of a number
		}
		part, _ = url.PathUnescape(strings.NewReplacer("|0", "{", "|1", "|").Replace(part))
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
