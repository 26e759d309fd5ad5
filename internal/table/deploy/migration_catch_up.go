package deploy

import (
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has the catch-up, which follows a migration's pass and works off its dirty markers.
//
// It goes through the markers in rounds. A due record gets its call. A changed record gets a dry
// run, and loses its marker if the function would change nothing. Otherwise it keeps the marker
// until an operator decides. The transaction that finds no marker left ends the catch-up.

// undecidedPace is how many times as long as a round has taken the catch-up rests, if that round
// has left records for a decision. The next one sees whether they have changed or gone.
const undecidedPace = 20

// declared returns the names of the program's migrations of the table, in their order.
func (m *migrator) declared() (names []string) {
	for _, migration := range m.start.toRun {
		names = append(names, migration.Name)
	}
	return names
}

// isOvertaken reports whether a later migration or release may have cleared what the function
// reads. A later migration that v0.9 has begun has not left Tracking.Overtaken.
func (m *migrator) isOvertaken(all format.Migrations) bool {
	later := m.start.toRun[slices.Index(m.start.toRun, m.Migration)+1:]
	hasBegun := func(next *table.Migration) bool { return all.HasBegun(next.Name) }
	return all.Tracked.Of(m.Name).Overtaken || slices.ContainsFunc(later, hasBegun)
}

// mayRepeat reports whether changed records get the function again without a question.
func (m *migrator) mayRepeat(all format.Migrations) bool {
	return m.Repeatable && !all.Tracked.Of(m.Name).Asks && !m.isOvertaken(all)
}

// awaitsDecision reports whether the catch-up rests after a round that has left records. A process
// does not rest before its own first round, because it may have another function, or Repeatable.
func (m *migrator) awaitsDecision(p format.Migration) bool {
	rest := max(LookEvery, undecidedPace*p.Worked)
	return p.Undecided > 0 && p.Cursor == nil && m.hasEndedRound && m.n.Now().Sub(p.At).Abs() < rest
}

// catchUp works off the marker of one record, or counts the record as skipped.
func (m *migrator) catchUp(tx *kv.Tx, id table.Key, p *format.Migration, repeats bool) error {
	keys := m.Table.Keys
	rec, _, err := m.Table.ReadToWrite(tx, id, new(format.Record))
	if err != nil {
		return err
	}
	var marker format.Marker
	var isMarked bool
	if rec != nil {
		marker, isMarked = rec.Markers.Find(m.Name)
	}
	if !isMarked { // the record has expired
		tx.Delete(keys.Marker(m.Name, id.Text))
		return nil
	}
	call := func() error {
		_, err := migrate(tx, m.Migration, id)
		return err
	}
	if marker.Due || repeats {
		p.Records++
		keys.SetMarkers(tx, rec, rec.Markers.Without(m.Name))
		return call()
	}
	differs, err := wouldChange(tx, call)
	if err != nil {
		return err
	}
	if !differs {
		p.Records++
		keys.SetMarkers(tx, rec, rec.Markers.Without(m.Name))
		return nil
	}
	if p.Skipped == 0 {
		p.Example = keys.Record(id.Text)
	}
	p.Skipped++
	return nil
}

// wouldChange makes a dry run of a call. A failure of the function counts as a change: it may well
// come from meeting a record again, as when the function inserts what it has inserted before.
func wouldChange(tx *kv.Tx, call func() error) (bool, error) {
	hasFailed := false
	differs, err := table.DryRun(tx, func() error {
		err := call()
		if steps.IsTransient(err) || errors.Is(err, kv.ErrOverloaded) {
			return err
		}
		hasFailed = err != nil
		return nil // DryRun still fails if the error has spoiled the transaction
	})
	return differs || hasFailed, err
}

// clearMarker takes the marker from a record that the pass meets, which calls the function anyway.
func (m *migrator) clearMarker(tx *kv.Tx, id table.Key) error {
	rec, _, err := m.Table.ReadToWrite(tx, id, new(format.Record))
	if err != nil || rec == nil {
		return err
	}
	if _, isMarked := rec.Markers.Find(m.Name); isMarked {
		m.Table.Keys.SetMarkers(tx, rec, rec.Markers.Without(m.Name))
	}
	return nil
}

// endRound stores the end of a round, and ends the catch-up if no marker is left.
func (m *migrator) endRound(tx *kv.Tx, all *format.Migrations, p *format.Migration) error {
	p.Cursor = nil
	p.Undecided = p.Skipped
	p.Skipped = 0
	all.SetProgress(*p)
	return m.endIfUnmarked(tx, all)
}

// endIfUnmarked ends the catch-up if no marker is left. Its scan conflicts with each new marker.
func (m *migrator) endIfUnmarked(tx *kv.Tx, all *format.Migrations) error {
	marked, err := m.Table.Keys.FirstMarked(tx, m.Name)
	if err != nil || marked != "" {
		return err
	}
	all.SetCaughtUp(m.Name)
	return nil
}

// endBesideStranger ends a catch-up that waits for a program, if that has deleted all its marked
// records again. The migration is done then, and must not hold up the others.
func (m *migrator) endBesideStranger(ctx context.Context) error {
	marked, err := m.Table.Keys.FirstMarked(m.n.Reader(ctx), m.Name)
	if err != nil || marked != "" {
		return err
	}
	return m.n.Transact(ctx, func(tx *kv.Tx) error {
		_, err := editMigrations(tx, m.Table,
			func(all *format.Migrations) error { return m.endIfUnmarked(tx, all) })
		return err
	})
}
