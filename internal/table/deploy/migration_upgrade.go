package deploy

import (
	"context"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file takes over the migrations that an earlier release has begun, which know no markers.
//
// One that v0.9 has required is forgotten: programs without its name were allowed to follow, and
// may be running. Any other is tracked from the first start that declares it. One that is outdated
// first gives a marker to each record that its pass will not meet, because nobody knows which
// records a rollback has written.

// adoptMigrations takes the stored migrations over, and returns them. It also puts back the hash in
// the schema, which v0.9 drops. Where there is nothing to do, it writes nothing.
func (s *startup) adoptMigrations(tx *kv.Tx, isStarting bool) (format.Migrations, error) {
	all, err := s.Keys.EditMigrations(tx, func(all *format.Migrations) error {
		if all.Names() == nil {
			return nil
		}
		accepted, _, err := table.ReadAccepted(tx, s.Table)
		if err != nil {
			return err
		}
		for _, name := range all.Names() {
			_, wasRequired := accepted.Required[name]
			tracking := all.Tracked.Of(name)
			switch {
			case wasRequired && all.HasPassed(name) && !tracking.Fenced && !tracking.Marked:
				all.Forget(name)
			case slices.Contains(s.entry.Migrations, name):
				all.Track(name)
			}
		}
		followsV09 := isStarting && len(accepted.Executables) > 0 && !accepted.KnowsMarkers
		if followsV09 {
			return s.outdateAfterV09(tx, all)
		}
		return nil
	})
	if err != nil {
		return all, err
	}
	return all, s.Keys.NoteTracked(tx, all.Tracked)
}

// outdateAfterV09 handles a standalone node, which can go back to v0.9 at any feature level. That
// release has set no markers, and has dropped those of the records that it wrote. The roster still
// shows what its last process has named.
func (s *startup) outdateAfterV09(tx *kv.Tx, all *format.Migrations) error {
	if !hasMarkers(s.n) || !format.SiteOf(s.n).IsSingle() {
		return nil
	}
	stored, running, err := s.Keys.ReadMigrationsAndRoster(tx)
	if err != nil {
		return err
	}
	for _, m := range stored.Tracked {
		wasUnnamed := slices.ContainsFunc(running.Programs,
			func(p rosterEntry) bool { return !p.Knows(m.Name) })
		if all.Tracked.Heeds(m.Name) && (m.Marked || wasUnnamed) {
			all.SetOutdated(m.Name, true)
		}
	}
	return nil
}

// prepareMigrations is the first step of a start that concerns migrations. It must precede the
// start's entry into the roster, and all of the program's writes.
func (s *startup) prepareMigrations(ctx context.Context) error {
	var all format.Migrations
	err := steps.Transact(ctx, s.n, func(tx *kv.Tx) (err error) {
		all, err = s.adoptMigrations(tx, true)
		return err
	})
	if unlessFull(table.UnlessGarbled(err)) != nil {
		return err
	}
	if err := unlessFull(s.checkMigrations(ctx)); err != nil {
		return err
	}
	if s.Unnamed(all.Tracked) != nil && !hasMarkers(s.n) {
		s.HasUnnamed.Store(true)
	}
	s.warnOfMigrations(all)
	return nil
}

// adoptIfNeeded is adoptMigrations for a running program. A host of v0.9 may have begun one of its
// migrations or written the schema, or kvctl may have imported an export of that release.
func (s *startup) adoptIfNeeded(ctx context.Context, all format.Migrations) error {
	isUntracked := func(m *table.Migration) bool {
		return all.HasBegun(m.Name) && all.Tracked.Of(m.Name).Name == ""
	}
	schema, err := s.ReadSchema(s.n.Reader(ctx), s.Keys.AnySchema())
	if err != nil {
		return err
	}
	if schema.Tracked == all.Tracked.Hash() && !slices.ContainsFunc(s.toRun, isUntracked) {
		return nil
	}
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		_, err := s.adoptMigrations(tx, false)
		return err
	})
}

// markOutdated gives a record of an outdated migration its marker, unless the pass will meet it.
func (m *migrator) markOutdated(tx *kv.Tx, id table.Key, p *format.Migration) error {
	if p.IsAhead(m.Table.Keys.Stored(id.Text)) {
		return nil
	}
	rec, _, err := m.Table.ReadToWrite(tx, id, new(format.Record))
	if err != nil || rec == nil {
		return err
	}
	if _, isMarked := rec.Markers.Find(m.Name); !isMarked {
		m.Table.Keys.SetMarkers(tx, rec, rec.Markers.With(format.Marker{Migration: m.Name}))
	}
	return nil
}
