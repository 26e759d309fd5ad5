package deploy

import (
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
// migration ends.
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

// migrationBatch is what one transaction of a migration has found and done.
type migrationBatch struct {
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
	b.progress = all.Named(m.Name)
	if b.stage == format.StageNew {
		b.progress = format.Migration{Name: m.Name}
	}
	b.isFirst = all.First(m.start.entry.Migrations) == m.Name
	b.wait = m.site.Obstacle(running, m.Name)
	b.noted = running.Behind
	if !b.isFirst || b.stage == format.StageOutdated || b.wait.For != "" {
		return false, nil
	}
	// Only the beginning must not race with that of another migration. A batch would conflict with
	// those for the expiries of other tables.
	if b.stage == format.StageBegun || format.IsExpires(m.Name) {
		r = table.Peek(r)
	}
	behind, err := m.findBlocker(r)
	if err != nil {
		return false, err
	}
	b.wait = format.WaitBehind(behind)
	// A process that fails keeps no turn, because another one may run a release that mends it.
	p := b.progress
	isTaken := p.Host != m.site.ID && p.Error == "" && m.n.Now().Sub(p.At).Abs() < turnLength
	return behind == "" && !isTaken, nil
}

// begin fixes the range of a migration that may run, unless it has one.
func (m *migrator) begin(ctx context.Context) (migrationBatch, error) {
	var b migrationBatch
	err := m.n.Transact(ctx, func(tx *kv.Tx) error {
		may, err := m.readState(tx, &b)
		if err != nil {
			return err
		}
		if !may || b.progress.Last != nil {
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

// runBatch migrates the next records, if this process may.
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
	if !may {
		return b, nil
	}
	if b.progress.Last == nil {
		return m.begin(ctx)
	}
	// A scan in the transaction would conflict with each insert in its range.
	b.from = b.progress
	keys, err := m.keysAfter(ctx, b.from)
	if err != nil {
		return b, err
	}
	ids := steps.IDsOf(keys)
	b.offered = len(ids)
	if b.offered > 0 {
		b.first = m.Table.Keys.Record(ids[0].Text)
	}
	err = m.n.Transact(ctx, func(tx *kv.Tx) error {
		b.runs++
		may, err := m.readState(tx, &b)
		if err != nil {
			return err
		}
		p := &b.progress
		if !may || !p.HasRangeOf(b.from) {
			return nil
		}
		b.passed, err = m.migrateSome(tx, ids, p)
		if err != nil {
			return err
		}
		if b.passed > 0 {
			p.After = []byte(keys[b.passed-1])
		}
		isLast := b.passed == 0 || string(p.After) == string(p.Last)
		return m.store(tx, &b, isLast)
	})
	return b, err
}

// keysAfter returns the stored IDs for the next batch.
func (m *migrator) keysAfter(ctx context.Context, p format.Migration) (ids []string, _ error) {
	base := []byte(m.Table.Keys.Records())
	behind := func(id []byte) []byte { return slices.Concat(base, id, []byte{0}) }
	rest := kv.Between(behind(p.After), behind(p.Last))
	r := m.n.Reader(ctx, kv.Linearizable())
	for it, err := range r.Scan(base, kv.KeysOnly(), rest, kv.Limit(m.size)) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, string(it.Key[len(base):]))
	}
	return ids, nil
}

// store writes what a batch has done. It reads the lists again, because the function's writes may
// have outdated another migration.
func (m *migrator) store(tx *kv.Tx, b *migrationBatch, isLast bool) error {
	all, _, err := ReadMigrations(tx, m.Table)
	if err != nil {
		return err
	}
	p := &b.progress
	p.Worked += m.working.Elapsed()
	p.Host = m.site.ID
	p.At = tx.Now().UTC()
	p.Error = ""
	p.Record = nil
	p.Expected = max(p.Expected, m.counted.Load())
	if isLast {
		m.Table.Keys.WriteDone(tx, &all, m.Name, p.Records)
	} else {
		m.Table.Keys.WriteProgress(tx, &all, *p)
	}
	b.stage = all.StageOf(m.Name)
	b.wrote = true
	return nil
}

// migrateSome migrates the records of some IDs, and counts them in p. It stops early if the
// transaction has grown large or long, and returns how many IDs it has passed.
func (m *migrator) migrateSome(tx *kv.Tx, ids []table.Key, p *format.Migration) (int, error) {
	t := m.Table
	had := tx.Room()
	began := clock.Start()
	ahead := &table.RangeAhead{Table: t.Name, Last: string(p.Last)}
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
			exists, err := migrate(tx, m.Migration, id)
			if err != nil {
				return 0, err
			}
			if exists {
				p.Records++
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

// migrate calls the migration's function with one record, if that exists. It returns a panic as an
// error, because that would end the process, and again at each start.
func migrate(tx *kv.Tx, m *table.Migration, id table.Key) (exists bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	if m.OnRecord != nil {
		rec, s, err := m.Table.ReadToWrite(tx, id, new(format.Record))
		if err != nil {
			return false, err
		}
		if rec == nil {
			return false, nil
		}
		return true, m.OnRecord(tx, s, rec)
	}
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
		if !may || p.Last == nil || !p.HasRangeOf(failed.from) {
			return nil
		}
		all, _, err := ReadMigrations(tx, m.Table)
		if err != nil {
			return err
		}
		p.Host = m.site.ID
		p.At = tx.Now().UTC()
		p.Error = text
		p.Record = record
		p.Expected = max(p.Expected, m.counted.Load())
		m.Table.Keys.WriteProgress(tx, &all, p)
		return nil
	})
}
