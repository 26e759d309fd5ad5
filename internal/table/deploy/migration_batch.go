package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has the transactions of a migration. The first stores the highest ID, at which the
// migration ends. The catch-up, and the marking of an outdated migration, use the same batches.
//
// A batch lists up to 256 IDs after the stored position, outside of its transaction, so that
// inserts do not conflict with it. The transaction reads the position again, reads each record just
// before the function gets it, and writes the new position. So two processes cannot both commit a
// batch, and an unconfirmed one needs no care. Other processes stand back for 5 s after a batch,
// unless it has failed. That only spares conflicts.
//
// The same transaction reads the roster, in which all programs must name the migration. Prepare
// enters the roster before its program writes, and that conflicts with a batch.
//
// A batch ends early after 50 ms, 2 MiB, 2,048 keys or half of its scans.

const (
	// BatchTime is after how long a batch takes no further record, because writers may wait for it.
	BatchTime = 50 * time.Millisecond
	// batchLimit bounds one batch with all its runs.
	batchLimit = time.Minute
	// turnLength is how long other processes leave a migration to the one that has made the last
	// batch. It only spares them conflicts.
	turnLength = 5 * time.Second
	// maxErrorText is how many bytes of an error are stored.
	maxErrorText = 500
)

// phase is the kind of a migration's next batch.
type phase int

const (
	passing    phase = iota // calls the function with the records of the range
	marking                 // see markOutdated; it interrupts the pass
	catchingUp              // see catchUp
)

// migrationBatch is what one transaction of a migration has found and done.
type migrationBatch struct {
	all      format.Migrations // before it
	phase    phase
	from     format.Migration // the progress for which it has listed its records
	progress format.Migration // afterwards
	stage    format.Stage     // afterwards
	isFirst  bool             // among the table's migrations that are not done
	wait     format.Wait
	noted    string // Roster.Behind
	wrote    bool   // false if it was done before, waits, or is another process's turn

	offered, passed int    // records
	runs            int    // of the transaction
	first           []byte // the key of the first record
}

// readState puts the state of the migration into b, and reports whether this process may work on
// it.
func (m *migrator) readState(r kv.Reader, b *migrationBatch) (bool, error) {
	b.wrote = false
	all, running, err := ReadMigrations(r, m.Table)
	if err != nil {
		return false, err
	}
	b.stage = all.StageOf(m.Name)
	b.all = all
	b.progress = all.Progress(m.Name)
	switch {
	case all.IsOutdated(m.Name):
		b.phase = marking
	case all.HasPassed(m.Name):
		b.phase = catchingUp
	default:
		b.phase = passing
	}
	b.isFirst = all.First(m.start.entry.Migrations) == m.Name
	b.wait = m.site.Obstacle(running, m.Name)
	b.noted = running.Behind
	if !b.isFirst || b.wait.For != "" {
		return false, nil
	}
	// Only the beginning must not race with that of another migration.
	if b.stage == format.StageBegun {
		r = table.Peek(r)
	}
	behind, err := m.findBlocker(r, all)
	if err != nil {
		return false, err
	}
	p := b.progress
	switch {
	case behind != "":
		b.wait = format.WaitBehind(behind)
	case all.NeedsLevel(m.Name) && !hasMarkers(m.n):
		b.wait.For = format.WaitsForLevel
	case m.awaitsDecision(p):
		b.wait.For = format.WaitsForDecision
	}
	// A process that fails keeps no turn, because another one may run a release that mends it.
	isTaken := p.Host != m.site.ID && p.Error == "" && m.n.Now().Sub(p.At).Abs() < turnLength
	return b.wait.For == "" && !isTaken, nil
}

// needsRange reports whether the migration has yet to begin.
func (b *migrationBatch) needsRange() bool { return b.phase == passing && b.progress.Last == nil }

// isAt reports whether the migration still stands where it did for an earlier batch.
func (b *migrationBatch) isAt(earlier migrationBatch) bool {
	p := b.progress
	return b.phase == earlier.phase && p.HasRangeOf(earlier.from) &&
		bytes.Equal(p.Cursor, earlier.from.Cursor)
}

// begin fixes the range of a migration that may run, unless it has one. From then on, the writers
// that do not name it mark their records.
func (m *migrator) begin(ctx context.Context) (migrationBatch, error) {
	var b migrationBatch
	err := m.n.Transact(ctx, func(tx *kv.Tx) error {
		may, err := m.readState(tx, &b)
		if err != nil {
			return err
		}
		if !may || !b.needsRange() {
			return nil
		}
		b.progress.Last, err = lastID(tx, m.Table)
		if err != nil {
			return err
		}
		return m.store(tx, &b, b.progress.Last == nil)
	})
	return b, err
}

// runBatch works on the next records, if this process may.
func (m *migrator) runBatch(ctx context.Context) (migrationBatch, error) {
	ctx, cancel := context.WithTimeout(ctx, batchLimit)
	defer cancel()
	var b migrationBatch
	may, err := m.readState(m.n.Reader(ctx), &b)
	if err != nil {
		return b, err
	}
	if err := m.noteBehind(ctx, b); err != nil {
		return b, err
	}
	switch {
	case b.stage == format.StageBegun && b.phase == catchingUp &&
		b.wait.For == format.WaitsForProgram:
		return b, m.endBesideStranger(ctx)
	case !may:
		return b, nil
	case b.needsRange():
		return m.begin(ctx)
	}
	// A scan in the transaction would conflict with each insert in its range.
	b.from = b.progress
	keys, err := m.nextKeys(ctx, b)
	if err != nil {
		return b, err
	}
	ids := steps.IDsOf(keys)
	b.offered = len(ids)
	if b.offered > 0 {
		b.first = m.Table.Keys.Record(ids[0].Text)
	}
	listed := b
	err = m.n.Transact(ctx, func(tx *kv.Tx) error {
		b.runs++
		may, err := m.readState(tx, &b)
		if err != nil {
			return err
		}
		if !may || !b.isAt(listed) {
			return nil
		}
		b.passed, err = m.visitSome(tx, ids, &b)
		if err != nil {
			return err
		}
		return m.store(tx, &b, b.advance(keys, m.size))
	})
	return b, err
}

// advance moves the position past the keys that the batch has passed, of at most limit that it has
// listed. It reports whether that ends the pass, the marking or the round.
func (b *migrationBatch) advance(keys []string, limit int) (isLast bool) {
	if b.passed == 0 {
		return true
	}
	p := &b.progress
	position := []byte(keys[b.passed-1])
	if b.phase == passing {
		p.After = position
		return bytes.Equal(p.After, p.Last)
	}
	p.Cursor = position
	return b.passed == len(keys) && len(keys) < limit
}

// nextKeys returns the stored IDs for the next batch.
func (m *migrator) nextKeys(ctx context.Context, b migrationBatch) (ids []string, _ error) {
	base := []byte(m.prefixFor(b.phase))
	rest := kv.After(slices.Concat(base, b.from.Cursor))
	if b.phase == passing {
		behind := func(id []byte) []byte { return slices.Concat(base, id, []byte{0}) }
		rest = kv.Between(behind(b.from.After), behind(b.from.Last))
	}
	r := m.n.Reader(ctx, kv.Linearizable())
	for it, err := range r.Scan(base, kv.KeysOnly(), rest, kv.Limit(m.size)) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, string(it.Key[len(base):]))
	}
	return ids, nil
}

// prefixFor returns the prefix of the keys that the batches of a phase go through.
func (m *migrator) prefixFor(p phase) string {
	if p == catchingUp {
		return m.Table.Keys.Markers(m.Name)
	}
	return m.Table.Keys.Records()
}

// store writes what a batch has done. It reads the lists again, because the function's writes may
// have marked records for another migration.
func (m *migrator) store(tx *kv.Tx, b *migrationBatch, isLast bool) error {
	p := &b.progress
	if b.phase == catchingUp && b.from.Cursor == nil { // a round begins
		p.Worked = 0
	}
	if b.phase != marking {
		p.Worked += m.working.Elapsed()
	}
	p.Host = m.site.ID
	p.At = tx.Now().UTC()
	p.Error = ""
	p.Record = nil
	m.noteExpected(b.phase, p)
	all, err := editMigrations(tx, m.Table, func(all *format.Migrations) error {
		tracking := all.Track(m.Name)
		tracking.Marked = tracking.Marked || b.phase == marking
		all.SetProgress(*p)
		all.NoteOvertaken(m.declared())
		switch {
		case !isLast:
		case b.phase == passing:
			all.SetPassed(m.Name, p.Records, p.At)
		case b.phase == marking:
			all.SetOutdated(m.Name, false)
		default:
			return m.endRound(tx, all, p)
		}
		return nil
	})
	b.stage = all.StageOf(m.Name)
	b.wrote = true
	return err
}

// noteExpected stores the count of the table's records, which only the pass has to get through.
func (m *migrator) noteExpected(at phase, p *format.Migration) {
	if at == passing {
		p.Expected = max(p.Expected, m.counted.Load())
	}
}

// visitSome works on the records of some IDs, and counts them in the batch's progress. It stops
// early if the transaction has grown large or long, and returns how many IDs it has passed.
func (m *migrator) visitSome(tx *kv.Tx, ids []table.Key, b *migrationBatch) (int, error) {
	t := m.Table
	had := tx.Room()
	began := clock.Start()
	ahead := &table.RangeAhead{Table: t.Name, Last: string(b.progress.Last)}
	table.DoorOf(tx).Notes().Keep(table.RangeNote{}, ahead)
	passed := 0
	for some := range slices.Chunk(ids, table.ReadAtOnce) {
		// This fetches them in one request. Each is read again, because the migration's function
		// may have written it.
		keys := t.Keys.RecordKeys(len(some), func(i int) string { return some[i].Text })
		if _, err := tx.GetMany(keys); err != nil {
			return 0, err
		}
		for _, id := range some {
			ahead.Current = id
			if err := m.visit(tx, id, b); err != nil {
				return 0, err
			}
			passed++
			isLarge := steps.HasWrittenMuch(tx, had, 8*steps.Size) || tx.Room().Scans < had.Scans/2
			if isLarge || began.Elapsed() >= BatchTime {
				return passed, nil
			}
		}
	}
	return passed, nil
}

// visit does with one record what the phase of the batch asks for.
func (m *migrator) visit(tx *kv.Tx, id table.Key, b *migrationBatch) error {
	switch b.phase {
	case marking:
		return m.markOutdated(tx, id, &b.progress)
	case catchingUp:
		return m.catchUp(tx, id, &b.progress, m.mayRepeat(b.all))
	}
	if b.all.Tracked.Of(m.Name).Marked {
		if err := m.clearMarker(tx, id); err != nil {
			return err
		}
	}
	exists, err := migrate(tx, m.Migration, id)
	if exists {
		b.progress.Records++
	}
	return err
}

// migrate calls the migration's function with one record, if that exists. It returns a panic as an
// error, because that would end the process, and again at each start.
func migrate(tx *kv.Tx, m *table.Migration, id table.Key) (exists bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	v := m.Table.NewValue()
	err = m.Table.Get(tx, id, v)
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, m.Func(tx, v)
}

// noteFailure stores an error for the status, unless the migration has moved on meanwhile.
func (m *migrator) noteFailure(
	ctx context.Context, failed migrationBatch, cause error, record []byte,
) {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	text := cause.Error()
	text = strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "?")
	// The log has the error, and the next failure brings another try to store it.
	_ = m.n.Transact(ctx, func(tx *kv.Tx) error {
		var b migrationBatch
		may, err := m.readState(tx, &b)
		if err != nil {
			return err
		}
		p := b.progress
		if !may || b.needsRange() || !b.isAt(failed) {
			return nil
		}
		p.Host = m.site.ID
		p.At = tx.Now().UTC()
		p.Error = text
		p.Record = record
		m.noteExpected(b.phase, &p)
		_, err = editMigrations(tx, m.Table, func(all *format.Migrations) error {
			all.SetProgress(p)
			return nil
		})
		return err
	})
}
