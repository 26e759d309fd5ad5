package kvtable

import (
	"context"
	"errors"
	"fmt"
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
//
// Words are stored keys, so other rules need another index. The old one is NAME, by the rules of
// v0.7, and the new one NAME.rules-2, by those of package wordsplit. A write pays for the words of
// both only if it deletes the record, or brings its expiry forward to the next hour. A build that
// fills the store drops the new index, and stores a key that keeps all processes from beginning
// again for a day.
//
// A program may miss words in a record of a higher Version, so it does not list one in the other
// index. After a rollback the move waits, and the log says so, until the newer program is back or
// those records are gone.
//
// v0.7 takes its words from the Unicode tables of the Go that has built it. Today's copy of its
// rules is fixed to those of Go 1.26. Other keys in NAME refuse no start unless the text is ASCII,
// and a check repairs them.

const (
	// oldWordsStay is how long the old index stays for the queries that have begun in it.
	oldWordsStay = time.Minute
	// fewMarks leaves room for those that writers add while the new index begins to answer.
	fewMarks = maxMarks / 5
	// A move rests this long after a record that it cannot index, and after it has filled the store.
	unfitRest, fullRest = time.Hour, 24 * time.Hour
	// sweptWithin is the time in which the sweepers are expected to reach a marked record.
	sweptWithin = time.Hour
)

// isNeeded reports whether Prepare has to register and build an index. Of the two of a search, it
// needs one.
func (x *index) isNeeded(ctx context.Context, n *kv.Node) (bool, error) {
	if !x.isSearch() {
		return true, nil
	}
	stored, err := x.table.currentSchema(ctx, n, Key{})
	return x.isNeededIn(stored, n), err
}

func (x *index) isNeededIn(stored schema, n *kv.Node) bool {
	if !x.isSearch() {
		return true
	}
	s := x.table.search
	needed := s.answeringIn(stored)
	if !stored.Named(s.next.name).Kept() && !hook.Has(n, feature.WordRules) {
		needed = s.old
	}
	return x == needed.index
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
			err = s.registerNext(ctx, n, stored)
		default:
			err = s.buildNext(ctx, n, stored)
		}
	}
	return err
}

// registerNext registers the new index, or waits a while if a build of it has filled the store.
func (s *search) registerNext(ctx context.Context, n *kv.Node, stored schema) error {
	if err := s.table.clear(ctx, n, stored.Named(s.next.name)); err != nil {
		return err
	}
	rest, err := lookUp(n.Reader(ctx, kv.Linearizable()), s.table.keys.Rest(s.next.name))
	if err != nil {
		return err
	} else if rest.Exists() {
		sleep(ctx, unfitRest)
		return ctx.Err()
	}
	return s.advance(ctx, n, stored, s.next.declaration())
}

// buildNext gives each record its new words, and lets the new index answer if its marks allow that.
func (s *search) buildNext(ctx context.Context, n *kv.Node, stored schema) error {
	next := stored.Named(s.next.name)
	if err := s.table.build(ctx, n, next); err != nil {
		return err
	}
	r := n.Reader(ctx)
	marks, err := listMarks(r, false, s.next.index)
	if err != nil {
		return err
	} else if len(marks[0].ids) > fewMarks {
		sleep(ctx, sweepRest)
		return ctx.Err()
	}
	marked, err := s.table.readMany(r, marks[0].ids)
	if err != nil {
		return err
	}
	for _, rec := range marked {
		if err := s.next.refuseNewer(stored, rec); err != nil {
			return err
		}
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
	}
	// The rest comes first, so that whoever finds the index dropped finds the rest too.
	restErr := persist(ctx, func() error {
		return n.Set(ctx, s.table.keys.Rest(next.Name), nil, kv.TTL(fullRest), kv.Reserved())
	})
	if err = s.advance(ctx, n, stored, next.AsDropped()); err == nil {
		err = s.table.clear(ctx, n, next.AsDropped())
	}
	return errors.Join(restErr, err)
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
	return c.upkeep || c.newExpiry || had == nil || had.Marked || !slices.Equal(had.Keys, keysIn(x))
}

// postponed returns the number of the spare index if a write may leave it to the sweepers to give
// its entries a new expiry, and otherwise 0. They would stay behind a record that expires before a
// sweeper comes. The search and old may be nil.
func (s *search) postponed(tx *kv.Tx, stored schema, old, next *record) int {
	if s == nil || old == nil {
		return 0
	}
	spare := stored.Named(s.old.name)
	if s.answeringIn(stored) == s.old {
		spare = stored.Named(s.next.name)
	}
	if !spare.Kept() ||
		(isLater(old.Expires, next.Expires) && next.Expires.Sub(tx.Now()) < sweptWithin) {
		return 0
	}
	return spare.Number
}

// refuseNewer keeps a program from listing a record of a higher version in a spare index. It may
// miss some words, and the move would then drop the index that has them all. rec may be nil.
func (x *index) refuseNewer(stored schema, rec *record) error {
	if t := x.table; rec != nil && rec.Version > t.options.Version && x.isSpare(stored) {
		if in := rec.In(stored.Named(x.name).Number); in == nil || in.Marked {
			return fmt.Errorf("%w: record %q has the version %d, so %s waits for a program with "+
				"that Options.Version", ErrSchema, rec.ID, rec.Version, x.title())
		}
	}
	return nil
}
