package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has the loop in which a process runs the migrations of a table: how large the batches
// are, how long it rests between them, and what it logs. An accepted start has one goroutine for
// that, until the node closes or accepts another declaration of the table.

const (
	// migrationPace leaves at least half of the time to the service. On a busy host the batches
	// take longer, and so do the rests.
	migrationPace steps.Pace = 1
	// MigrationPoll is how often a process looks whether a migration may go on.
	MigrationPoll = time.Second
	// beginWait is how long a start waits until a migration has begun.
	beginWait = time.Second
	// retryLimit is the longest pause after a failure.
	retryLimit = 30 * time.Second
)

// migrator runs one migration in one process.
type migrator struct {
	*table.Migration
	start *startup
	n     *kv.Node
	site  format.Site
	log   hclog.Logger

	size    int             // of the next batch
	backoff time.Duration   // the last pause after a failure; 0 after a success
	working clock.Stopwatch // since the end of the last batch, wait or failure
	counted atomic.Int64    // the records of the table; 0 until they are counted
	// hasEndedRound says that this process has gone through the markers to their end.
	hasEndedRound bool

	// The log has each wait and each error once.
	loggedWait  string
	loggedError string
	loggedRun   bool // since the last wait or error
	sinceLine   clock.Stopwatch
}

// startMigrations runs those of an accepted start in the background, until superseded ends.
func (s *startup) startMigrations(ctx, superseded context.Context) {
	if len(s.toRun) == 0 {
		return
	}
	s.beginMigrations(ctx)
	s.n.Go(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stop := context.AfterFunc(superseded, cancel)
		defer stop()
		for mayPass := true; ctx.Err() == nil; mayPass = s.awaitMigrationsDue(ctx) {
			s.runMigrations(ctx, mayPass)
		}
	})
}

// beginMigrations fixes the range of the node's next migration before the service writes, if
// nothing holds that up. Above all, those of a new store are done at once. The loops make up for an
// error.
func (s *startup) beginMigrations(ctx context.Context) {
	editing, cancel := steps.WithShareOfDeadline(ctx, beginWait)
	defer cancel()
	// This takes the node's earlier declaration out of the roster, as the next look would.
	_ = editNotes(editing, s.n, s.Table, func(*kv.Tx, *notes) {})
	for s.beginNext(ctx) {
		// That one was done at once, so the next may begin.
	}
}

// beginNext begins the first migration of the line, and reports whether that was done at once.
func (s *startup) beginNext(ctx context.Context) bool {
	reading, cancel := steps.WithShareOfDeadline(ctx, beginWait)
	defer cancel()
	line, err := s.readLine(s.n.Reader(reading, kv.Linearizable()))
	if err != nil || len(line) == 0 || line[0].accepted == nil {
		return false
	}
	return line[0].accepted.tryToBegin(ctx, line[0].name)
}

// tryToBegin fixes the range of a migration, if that may run and the store answers in time.
func (s *startup) tryToBegin(ctx context.Context, name string) (isDone bool) {
	m := s.newMigrator(name)
	begin := func() (migrationBatch, error) {
		ctx, cancel := steps.WithShareOfDeadline(ctx, beginWait)
		defer cancel()
		return m.begin(ctx)
	}
	b, err := begin()
	if err == nil && m.raiseLevelFor(ctx, b) {
		b, err = begin()
	}
	return err == nil && b.stage == format.StageDone
}

// raiseLevelFor reports whether a batch has waited for the feature level, and that has risen now.
func (m *migrator) raiseLevelFor(ctx context.Context, b migrationBatch) bool {
	return b.wait.For == format.WaitsForLevel &&
		raiseLevel(ctx, m.n, fmt.Sprintf("the migration %s of the table %s", m.Name, m.Table.Name))
}

// newMigrator returns the migrator for a name, which must be in the start's entry.
func (s *startup) newMigrator(name string) *migrator {
	return &migrator{
		Migration: s.toRun[slices.Index(s.entry.Migrations, name)],
		start:     s,
		n:         s.n,
		site:      format.SiteOf(s.n),
		log:       hook.NodeOf(s.n).Logger().With("table", s.Name, "migration", name),
		size:      steps.Size,
		working:   clock.Start(),
	}
}

// runMigrations runs the table's migrations in their order, until all are done or ctx has ended.
// Without mayPass, it stops at the first whose pass has not ended.
func (s *startup) runMigrations(ctx context.Context, mayPass bool) {
	for ctx.Err() == nil {
		// After an error this gives the first of all, whose loop tries again, and logs.
		all, _ := s.lookUpMigrations(ctx)
		name := all.First(s.entry.Migrations)
		if name == "" || (!mayPass && !all.HasPassed(name)) {
			return
		}
		s.newMigrator(name).run(ctx)
	}
}

// lookUpMigrations reads the table's migrations, with a deadline of its own.
func (s *startup) lookUpMigrations(ctx context.Context) (format.Migrations, error) {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	return s.Keys.ReadMigrations(s.n.Reader(ctx))
}

// awaitMigrationsDue returns when a migration has work again, or ctx has ended. A catch-up may run
// at any time. A pass must wait until kvctl has brought all records back, and mayPass says so.
func (s *startup) awaitMigrationsDue(ctx context.Context) (mayPass bool) {
	for steps.Sleep(ctx, LookEvery) {
		mayPass, mayCatchUp, err := s.lookForMigrations(ctx)
		s.logWork(ctx, "look for migrations", table.UnlessGarbled(err))
		if mayPass || mayCatchUp {
			return mayPass
		}
	}
	return false
}

// lookForMigrations is one look of awaitMigrationsDue.
func (s *startup) lookForMigrations(ctx context.Context) (mayPass, mayCatchUp bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	items, err := s.n.Reader(ctx).GetMany(append(s.Keys.MigrationKeys(), s.Keys.MigrationsDue()))
	if err != nil {
		return false, false, err
	}
	all, err := s.Keys.DecodeMigrations(items)
	if err != nil {
		return false, false, err
	}
	mayPass = items[len(items)-1].Exists()
	mayCatchUp = all.HasPassed(all.First(s.entry.Migrations))
	return mayPass, mayCatchUp, s.adoptIfNeeded(ctx, all)
}

// run makes batches until the migration is done, another one of the table goes first, or ctx has
// ended.
func (m *migrator) run(ctx context.Context) {
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Counting a large table takes a while, and only the estimate needs it.
	startCounting := sync.OnceFunc(func() { counting.Go(func() { m.count(ctx) }) })
	m.working = clock.Start()
	for ctx.Err() == nil {
		began := clock.Start()
		b, err := m.runBatch(ctx)
		rest := min(migrationPace.RestAfter(began), MigrationPoll)
		switch {
		case err != nil && ctx.Err() != nil:
			return
		case err != nil:
			rest = max(rest, m.handleFailure(ctx, b, err))
		case b.stage == format.StageDone:
			if b.phase == catchingUp && b.wrote {
				m.log.Info("a migration has caught up", "records", b.progress.Records)
			} else if b.wrote || m.loggedRun {
				m.log.Info("a migration is done", "records", b.progress.Records)
			}
			return
		case !b.isFirst:
			return
		case b.wrote:
			m.handleSuccess(b)
			if b.phase == passing && b.progress.Expected == 0 {
				startCounting()
			}
		case m.raiseLevelFor(ctx, b):
		default:
			m.logWait(b)
			rest = MigrationPoll
		}
		m.working = clock.Start()
		steps.Sleep(ctx, rest)
		if err != nil || !b.wrote { // only the rest after a batch belongs to the pace
			m.working = clock.Start()
		}
	}
}

// count counts the table's records, for the estimate of the time that is left. It tries until it
// succeeds or ctx ends.
func (m *migrator) count(ctx context.Context) {
	for {
		count, err := m.n.Count(ctx, []byte(m.Table.Keys.Records()))
		if err == nil {
			m.counted.Store(int64(count))
			return
		}
		if !steps.Sleep(ctx, retryLimit) {
			return
		}
	}
}

// handleSuccess sizes the next batch, and logs the progress. Batches grow slowly. One that has
// ended early has fetched records in vain, so the next is only a little larger than what it has
// passed. One that was repeated may have taken locks for which writers have waited, and so the next
// is smaller.
func (m *migrator) handleSuccess(b migrationBatch) {
	switch {
	case b.offered == 0: // it has only begun
	case b.runs > 1:
		m.size = max(min(b.passed, b.offered/2), 1)
	default:
		m.size = min(b.passed+b.passed/8+1, steps.Size)
	}
	m.backoff = 0
	m.loggedError = ""
	if b.phase == catchingUp && b.progress.Cursor == nil {
		m.hasEndedRound = true
	}
	if b.progress.Undecided > 0 { // it only looks again, and still waits
		return
	}
	if !m.loggedRun || m.sinceLine.Elapsed() >= steps.ProgressEvery {
		p := b.progress
		args := []any{"records", p.Records}
		if left := p.Left(); left >= 0 {
			args = append(args, "expected", p.Expected, "left", left.Round(time.Second))
		}
		m.log.Info("a migration is running", args...)
		m.loggedRun = true
		m.sinceLine = clock.Start()
	}
	m.loggedWait = ""
}

// handleFailure halves the batch, reports the error, and returns how long to pause. Halving makes a
// batch fit into a transaction, or commits the records before the one that fails. That one is found
// when it is alone in its batch.
func (m *migrator) handleFailure(ctx context.Context, b migrationBatch, err error) time.Duration {
	if b.offered > 0 {
		m.size = max(b.offered/2, 1)
	}
	isOfStore := steps.IsTransient(err) || errors.Is(err, kv.ErrOverloaded) ||
		errors.Is(err, kv.ErrFull)
	if b.offered > 1 && !isOfStore {
		return 0
	}
	m.backoff = min(max(2*m.backoff, steps.Pause), retryLimit)
	if steps.IsTransient(err) && m.backoff < retryLimit { // a failover is no news
		return m.backoff
	}
	record := b.first
	if b.offered > 1 || errors.Is(err, kv.ErrFull) {
		record = nil
	}
	text := string(record) + err.Error()
	if text != m.loggedError {
		m.loggedError = text
		m.loggedRun = false
		m.log.Error("a migration fails, and is tried again", "record", string(record), "error", err)
	}
	m.noteFailure(ctx, b, err, record)
	return m.backoff
}

// logWait says why the migration does not go on, once for each reason.
func (m *migrator) logWait(b migrationBatch) {
	wait := fmt.Sprint(b.wait)
	if wait == m.loggedWait {
		return
	}
	m.loggedWait = wait
	m.loggedRun = false
	switch b.wait.For {
	case format.WaitsForProgram:
		m.log.Info("a migration waits for the end of a program that does not know it",
			"hosts", b.wait.Hosts)
	case format.WaitsForMigration:
		m.log.Info("a migration waits for another one", "behind", b.wait.Migration)
	case format.WaitsForLevel:
		m.log.Warn("a migration waits for the feature level; once no host needs to go back to " +
			"v0.9, run `kvctl level max`")
	case format.WaitsForDecision:
		advice := format.DecisionAdvice(m.Table.Name, m.Name, m.isOvertaken(b.all))
		m.log.Warn("a migration waits for a decision, because it would change records again that "+
			"a program without its name has written. "+advice,
			"records", b.progress.Undecided, "example", string(b.progress.Example))
	}
}
