package kvtable

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/hook"
)

// This file moves a search from its old index to its new one. Only the schema says how far that has
// got, so any number of processes may work on it, and any may die.
//
//	old     new         queries and writers use   the next step
//	built   absent      the old index             from level 10 on, register the new one
//	built   registered  the old index             build the new one
//	built   built       the new index             a minute later, drop the old one
//
// Writers only mark a record in the index that they do not use, and the sweepers list it there. So
// a transaction never has to write the words of both.

const (
	// oldWordsStay is how long the old index stays for the queries that have begun in it.
	oldWordsStay = time.Minute
	// fewMarks leaves room for those that writers add while the new index begins to answer.
	fewMarks = maxMarks / 5
	// A move rests this long after a record that it cannot index, and after it has filled the store.
	unfitRest, fullRest = time.Hour, 24 * time.Hour
)

// isNeeded reports whether Prepare has to register and build an index. Of the two of a search, it
// needs one.
func (x *index) isNeeded(ctx context.Context, n *kv.Node) (bool, error) {
	if !x.isSearch() {
		return true, nil
	}
	s := x.table.search
	stored, err := x.table.currentSchema(ctx, n, Key{})
	needed := s.answeringIn(stored)
	if !stored.Named(s.next.name).Kept() && !hook.Has(n, feature.WordRules) {
		needed = s.old
	}
	return x == needed.index, err
}

// startMoving comes when the index that answers is built. It leaves the rest to the background.
func (s *search) startMoving(ctx context.Context, n *kv.Node) error {
	stored, err := s.table.currentSchema(ctx, n, Key{})
	old := stored.Named(s.old.name)
	if err != nil || old.Number == 0 {
		return err
	}
	if old.Kept() && s.answeringIn(stored) == s.next {
		if !old.Built { // a process has registered it just as the level rose
			return s.advance(ctx, n, stored, old.AsDropped())
		}
		// v0.7 may have been back, and have left more marks than a query reads.
		_ = s.next.sweep(ctx, n) // the sweeper tries again
	}
	n.Go(func(ctx context.Context) { s.keepMoving(ctx, n) })
	return nil
}

// keepMoving returns when the old index is gone, or the node closes.
func (s *search) keepMoving(ctx context.Context, n *kv.Node) {
	if _, running := s.moving.LoadOrStore(n, nil); running {
		return
	}
	defer s.moving.Delete(n)
	for rest := time.Duration(0); sleep(ctx, rest); {
		rest = lookEvery
		if !hook.Has(n, feature.WordRules) {
			continue
		}
		err := s.move(ctx, n)
		switch {
		case err == nil || ctx.Err() != nil:
			return
		case errors.Is(err, kv.ErrFull):
			rest, err = fullRest, errors.Join(err, s.giveBackSpace(ctx, n))
		case isFinal(err):
			rest = unfitRest
		}
		hook.NodeOf(n).Logger().Warn("a search could not move to the new rules for words",
			"table", s.table.name, "search", s.name, "again", rest, "error", err)
	}
}

// move takes all steps that are left.
func (s *search) move(ctx context.Context, n *kv.Node) (err error) {
	defer asError(&err)
	for err == nil {
		var stored schema
		if stored, err = s.table.currentSchema(ctx, n, Key{}); err != nil {
			return err
		}
		old, next := stored.Named(s.old.name), stored.Named(s.next.name)
		switch {
		case !old.Kept():
			return s.table.clear(ctx, n, old)
		case s.answeringIn(stored) == s.next:
			if !sleep(ctx, oldWordsStay) {
				return ctx.Err()
			}
			err = s.advance(ctx, n, stored, old.AsDropped())
		case !old.Built: // it was dropped, and a program below level 10 has registered it again
			err = s.old.complete(ctx, n)
		case !next.Kept():
			if err = s.table.clear(ctx, n, next); err == nil {
				err = s.advance(ctx, n, stored, s.next.declaration())
			}
		default:
			err = s.buildNext(ctx, n, stored)
		}
	}
	return err
}

// buildNext gives each record its new words, and lets the new index answer if its marks allow that.
func (s *search) buildNext(ctx context.Context, n *kv.Node, stored schema) error {
	next := stored.Named(s.next.name)
	if err := s.table.build(ctx, n, next); err != nil {
		return err
	}
	marks, err := n.Count(ctx, []byte(s.table.keys.Marks(next.Name)), kv.Limit(fewMarks+1))
	if err != nil {
		return err
	} else if marks > fewMarks {
		sleep(ctx, sweepRest)
		return ctx.Err()
	}
	next.Built = true
	return s.advance(ctx, n, stored, next)
}

// giveBackSpace drops a new index that is not built. Nobody has asked for it, so it must not keep
// the service from writing.
func (s *search) giveBackSpace(ctx context.Context, n *kv.Node) error {
	stored, err := s.table.currentSchema(ctx, n, Key{})
	next := stored.Named(s.next.name)
	if err != nil || !next.Kept() || s.answeringIn(stored) == s.next {
		return err
	} else if err := s.advance(ctx, n, stored, next.AsDropped()); err != nil {
		return err
	}
	return s.table.clear(ctx, n, next.AsDropped())
}

// advance replaces one of the two indexes, unless either has changed since a schema was read. So no
// step leaves the search without an index, or brings one back after DropIndex.
func (s *search) advance(ctx context.Context, n *kv.Node, read schema, to storedIndex) error {
	t := s.table
	return transact(ctx, n, func(tx *kv.Tx) error {
		now, err := t.readSchema(tx, t.keys.Built(to.Name))
		if err == nil && now.Named(s.old.name) == read.Named(s.old.name) &&
			now.Named(s.next.name) == read.Named(s.next.name) {
			t.keys.Replace(tx, now, now.Named(to.Name), to)
		}
		return err
	})
}

// isSpare reports whether this is the index of a search that queries do not use.
func (x *index) isSpare(stored schema) bool {
	return x.isSearch() && x.table.search.answeringIn(stored).index != x
}

// passesOver reports whether a change treats an index as one that the program lacks. It computes
// the words of at most one index of a search, because those of both may exceed a transaction.
func (c change) passesOver(s schema, x *index, had *listing, keysIn func(*index) []string) bool {
	if !x.isSearch() || c.about == x.name {
		return false
	} else if about := c.table.index(c.about); about != nil && about.isSearch() {
		return true
	} else if !x.isSpare(s) {
		return false
	}
	return c.upkeep || had == nil || had.Marked || !slices.Equal(had.Keys, keysIn(x))
}
