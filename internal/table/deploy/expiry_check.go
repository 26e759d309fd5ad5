package deploy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file is the part of a check that saves the records which expire too early. It gives each the
// function's time, and lowers its rank to that of the declaration. So a later start with the higher
// rank applies its function again.

const (
	// OutrankedFor is how long after the end of a higher rank a process leaves the expiries alone.
	// So neither an outdated tool nor the last host of a rolling deployment undoes a shorter time.
	OutrankedFor = 5 * time.Minute
	// confirmInCheck is for how long Options.Expires must keep an answer before a check trusts it.
	// That tells a function which rounds the clock to seconds.
	confirmInCheck = 1200 * time.Millisecond
	// RestartCheckEvery bounds how often the restarts of one build make it check a table. Some
	// programs start every minute.
	RestartCheckEvery = time.Hour
)

// errOutranked ends the lengthening when a program with a higher rank has started.
var errOutranked = errors.New("kvtable: a program with a higher ExpiresVersion runs")

// doubtAfterRestart has a build that has checked the table do so again. Its Options.Expires may
// read a setting, which now gives a longer time to records that the start's sample has missed.
func (s *startup) doubtAfterRestart(all *notes) {
	i := slices.IndexFunc(all.checks.Builds, s.entry.Build().Is)
	if i < 0 || s.Options.Expires == nil {
		return
	}
	own := &all.checks.Builds[i]
	last := own.Checked
	if last.Ended.IsZero() || !last.IsClean() || own.Doubted.After(last.Began) { // one is to come
		return
	}
	own.Doubted = last.Began.Add(RestartCheckEvery)
	if own.Doubted.Before(all.now) {
		own.Doubted = all.now
	}
}

// noteHigherRanks belongs to each look. It notes whether a higher rank runs, and makes the build's
// check due for the time when none has run for OutrankedFor. It reports whether that time is near
// or past.
func (s *startup) noteHigherRanks(all *notes, own *build) (isFree bool) {
	if s.expiry.onlyReads || all.schema.Ranks.Highest() <= s.Rank() {
		return false
	}
	if s.seesHigherRank(all.schema.Ranks, all.roster) {
		s.expiry.outranked.Store(new(all.now))
	}
	last := s.expiry.outranked.Load()
	if last == nil {
		return false
	}
	doubt := last.Add(OutrankedFor - SettleFor)
	if all.now.Before(doubt) {
		return false
	}
	if own.Doubted.Before(doubt) || own.Doubted.After(all.now) {
		own.Doubted = all.now
	}
	return true
}

// yieldsCheck reports whether the same build also runs with a higher rank, as a setting can cause.
// The processes of a build share one check, and only that one would lengthen expiries in it.
func (s *startup) yieldsCheck(all *notes) bool {
	return slices.ContainsFunc(all.roster.Programs, func(p rosterEntry) bool {
		return p.Build().Is(s.entry.Build()) && all.schema.Ranks.Outranks([]rosterEntry{p}, s.Rank())
	})
}

// seesHigherRank reports whether a program with a higher rank may be running.
func (s *startup) seesHigherRank(ranks format.Ranks, running roster) bool {
	// The first call spares most tables the look at the node's status.
	return ranks.Outranks(running.Programs, s.Rank()) &&
		ranks.Outranks(format.SiteOf(s.n).Running(running), s.Rank())
}

// isOutranked reports whether a higher rank may have run within OutrankedFor.
func (s *startup) isOutranked() bool {
	last := s.expiry.outranked.Load()
	return last != nil && s.n.Now().Sub(*last) < OutrankedFor
}

// checkExpiries lengthens the expiries that an audit has found too early, and counts the other
// differences in the outcome. It does nothing for a declaration that is not prepared, only reads,
// or is outranked.
func checkExpiries(
	ctx context.Context, r *indexing.Repairer, a *indexing.Audit, outcome *format.Outcome,
) error {
	s := UpkeepOf(r.N).running(r.Table)
	if s == nil || s.expiry.onlyReads || s.isOutranked() {
		return nil
	}
	if stray := a.Expiries.Stray; stray != nil {
		err := steps.Transact(ctx, s.n, func(tx *kv.Tx) error {
			return s.Keys.AdmitRank(tx, *stray)
		})
		if err != nil {
			return err
		}
	}
	isConfirmed, err := a.Expiries.IsConfirmed(ctx, s.Table, confirmInCheck)
	if err != nil || !isConfirmed {
		return err
	}
	outcome.Expiries = a.Expiries.Late
	outcome.Expiring = a.Expiries.Expiring
	// The pass may wait for the feature level or a migration, and records must not expire meanwhile.
	if a.Expiries.Early+a.Expiries.DueToStay == 0 {
		return nil
	}
	l := &lengthening{startup: s}
	err = l.run(ctx)
	r.Expiries += l.changed
	l.report(ctx)
	if errors.Is(err, errOutranked) { // the next look notices it, and has the check run again
		return nil
	}
	return err
}

// lengthening is one walk over all records that lengthens their expiries.
type lengthening struct {
	*startup
	changed int // records
	undone  int // those of them that had a higher version

	isPassCertain bool // no program with another rank runs
}

func (l *lengthening) run(ctx context.Context) error {
	progress := steps.NewProgress(l.n, l.Table, "lengthen expiries")
	defer progress.End()
	site := format.SiteOf(l.n)
	return steps.EachID(ctx, l.n, l.Keys.Records(), func(ids []table.Key) (int, error) {
		var step lengthening
		var passed int
		err := steps.Transact(ctx, l.n, func(tx *kv.Tx) error {
			step = lengthening{startup: l.startup}
			// The arrival of a program conflicts with this read.
			all, _, err := readNotes(tx, l.Table)
			if err != nil {
				return err
			}
			if l.seesHigherRank(all.schema.Ranks, all.roster) {
				return errOutranked
			}
			state := format.ExpiryState{Ranks: all.schema.Ranks, Roster: all.roster}
			step.isPassCertain = site.ExpiryObstacle(state, l.Rank()).For != format.WaitsForProgram
			passed, err = steps.Visit(tx, l.Table, ids, func(s format.Schema, r *format.Record) error {
				return step.lengthen(tx, s, r)
			})
			return err
		})
		if err != nil {
			return 0, err
		}
		progress.Add(passed)
		l.changed += step.changed
		l.undone += step.undone
		return passed, nil
	})
}

// lengthen gives one record a later expiry, if it is to get one.
func (l *lengthening) lengthen(tx *kv.Tx, s format.Schema, old *format.Record) error {
	want, isLonger := l.LongerExpiry(s.Ranks, old, l.isPassCertain)
	if !isLonger {
		return nil
	}
	rank := s.Ranks.Of(old)
	next := *old
	next.Expires = want
	if rank > l.Rank() {
		next.Rank, next.HasRank = l.Rank(), true
	}
	err := l.Maintain(tx, s, old, &next)
	if errors.Is(err, table.ErrTaken) { // the check reports it, and it must not hold up the others
		return nil
	}
	if err != nil {
		return err
	}
	l.changed++
	if format.VersionOf(rank) > format.VersionOf(l.Rank()) {
		l.undone++
	}
	return nil
}

// report logs what the walk has changed. If it has undone a higher version, it tells the status
// too, because the process may be a tool that is gone before anybody looks.
func (l *lengthening) report(ctx context.Context) {
	if l.changed > 0 {
		hook.NodeOf(l.n).Logger().Info("stored records expire later, as Options.Expires says",
			"table", l.Name, "records", l.changed)
	}
	if l.undone == 0 {
		return
	}
	host := l.n.Status().ID
	err := editNotes(ctx, l.n, l.Table, func(_ *kv.Tx, all *notes) {
		all.checks.Undone = format.Undone{Host: host, At: all.now, Records: l.undone}
	})
	l.logWork(ctx, "note lengthened expiries", err)
}
