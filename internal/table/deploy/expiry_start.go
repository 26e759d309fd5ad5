package deploy

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file has what a start does about Options.Expires. It judges the declaration's rank by those
// that the table has had, and adds it to them.
//
// The start's own transaction stores the ranks in format.Accepted. Writers need them in the schema,
// whose copies are too many for a transaction that all tables share. So the schema gets them right
// afterwards, and again whenever a look finds that it lacks one.

// confirmAtStart is for how long Options.Expires must keep an answer before a start warns of it.
const confirmAtStart = 32 * time.Millisecond

// expiryStart is what a startup knows about expiry.
type expiryStart struct {
	history   format.Ranks // before this start
	ranks     format.Ranks // once it is accepted
	onlyReads bool
	// outranked is when a higher rank may last have run, or nil if none has.
	outranked atomic.Pointer[time.Time]
}

// takeRank finds the ranks that the table has had, and puts the declaration's into its entry for
// the roster.
func (s *startup) takeRank(ctx context.Context, a format.Accepted, running roster) error {
	e := &s.expiry
	err := steps.Persist(ctx, func() error {
		r := s.n.Reader(ctx, kv.Linearizable())
		schema, err := s.ReadSchema(r, s.Keys.AnySchema())
		if steps.IsFinal(err) { // the start mends or reports the schema later
			err = nil
		}
		if err != nil {
			return err
		}
		stored := schema.Ranks
		switch {
		case a.Ranks.IsZero():
			e.history, err = s.Keys.DeriveRanks(r, a, stored, running)
		case stored.IsZero():
			e.history = a.Ranks
		default:
			e.history = stored.With(a.Ranks.Had...)
		}
		return err
	})
	if err != nil {
		return err
	}
	e.onlyReads = e.history.OnlyReads(s.Rank())
	e.ranks = s.withOwnRank(e.history)
	if e.history.Highest() > s.Rank() { // nothing says when a program has ended
		e.outranked.Store(new(s.n.Now()))
	}
	if s.Options.Expires != nil {
		s.entry.Expires = format.DeclaresExpires
	}
	if e.onlyReads {
		s.entry.Expires = format.OnlyReads
	}
	if s.Options.ExpiresVersion > 0 {
		s.entry.Migrations = append(s.entry.Migrations, format.ExpiresName(s.Rank()))
	}
	return nil
}

// withOwnRank returns the ranks of a table after this start, as format.Accepted has them.
func (s *startup) withOwnRank(before format.Ranks) format.Ranks {
	after := format.Ranks{Had: before.Had, Unranked: before.Unranked}
	if before.IsZero() {
		after.Unranked = s.Rank()
	}
	if before.OnlyReads(s.Rank()) {
		return after
	}
	return after.With(s.Rank())
}

// judgeExpiries refuses the first start that adds Options.Expires to a version, if a record would
// get a time. A rollback could not undo that, because the release before it has the declaration of
// a tool. Any other difference only causes a warning.
func (s *startup) judgeExpiries(ctx context.Context, found *sample) error {
	log := hook.NodeOf(s.n).Logger().With("table", s.Name)
	history, tally := s.expiry.history, &found.expiries
	next := table.NextVersion(history)
	if s.expiry.onlyReads {
		log.Info("this program lacks the table's Options.Expires, and so only reads and deletes")
		// A later part of this start may try to write already.
		return unlessFull(steps.Persist(ctx, func() error { return s.storeRanks(ctx) }))
	}
	if history.AddsExpires(s.Rank()) && tally.Timed != "" {
		return fmt.Errorf("%w: it adds Options.Expires to table %q, and the stored record %q would "+
			"get an expiry; set Options.ExpiresVersion to %d, which leaves each record 24 hours "+
			"in which a rollback saves it", table.ErrSchema, s.Name, tally.Timed, next)
	}
	s.IsWriter.Store(true) // a later part of this start may write already
	if highest := history.Highest(); highest > s.Rank() {
		s.warnOfRollback(highest)
		return nil
	}
	if tally.Early+tally.DueToStay > 0 {
		s.isCheckUrgent = true
	}
	isConfirmed, err := tally.IsConfirmed(ctx, s.Table, confirmAtStart)
	if err != nil || !isConfirmed {
		return err
	}
	example := tally.Describe(s.Table, found.read)
	switch {
	case tally.Late+tally.Expiring > 0:
		log.Warn(fmt.Sprintf("stored records keep other expiries than Options.Expires gives them; "+
			"to apply it to them, set Options.ExpiresVersion to %d", next), "example", example)
	case tally.Due > 0:
		log.Warn("Options.ExpiresVersion will change the expiries of stored records",
			"example", example)
	default:
		log.Warn("stored records will get the later expiries that Options.Expires gives them",
			"example", example)
	}
	return nil
}

// warnOfRollback says what a writer does in a table that has had a higher rank.
func (s *startup) warnOfRollback(highest int) {
	log := hook.NodeOf(s.n).Logger().With("table", s.Name)
	version := format.VersionOf(highest)
	if version == format.VersionOf(s.Rank()) {
		log.Warn(fmt.Sprintf("this program lacks the Options.Expires that the table has had at the "+
			"same ExpiresVersion, and the records that have an expiry keep it; if this is a tool, "+
			"give it that Expires; to save those records, set Options.ExpiresVersion to %d",
			version+1))
		return
	}
	log.Warn(fmt.Sprintf("the table has had Options.ExpiresVersion %d, so this program counts as a "+
		"rollback, and lengthens expiries once no higher version has run for five minutes; if it "+
		"is none, give it the Expires and the ExpiresVersion of the service", version))
}

// acceptRank adds the declaration's rank to those that the table has had.
func (s *startup) acceptRank(a *format.Accepted) {
	before := s.expiry.history
	if before.IsZero() { // another start may have been the first meanwhile
		before = a.Ranks
	}
	a.Ranks = s.withOwnRank(before.With(a.Ranks.Had...))
	s.expiry.ranks = a.Ranks
}

// startExpiry does what follows an accepted start. The pass runs until superseded ends.
func (s *startup) startExpiry(ctx, superseded context.Context) {
	if s.expiry.ranks.Highest() == 0 { // most tables never have an expiry
		return
	}
	// Each look makes up for a failure.
	s.logWork(ctx, "store the ranks", s.storeRanks(ctx))
	if s.Rank() > 0 && !s.expiry.onlyReads {
		// This also takes the node's earlier declaration out of the roster, as the next look would.
		editing, cancel := steps.WithShareOfDeadline(ctx, beginWait)
		defer cancel()
		_ = editNotes(editing, s.n, s.Table, func(_ *kv.Tx, all *notes) { s.doubtAfterRestart(all) })
		if !isGuest(s.n) {
			s.startExpiryPass(superseded)
		}
	}
}

// noteAttachedRanks belongs to each look. It notes a higher rank in an attached process even if that
// has ended, because such a command often begins and ends between two looks.
func (s *startup) noteAttachedRanks(all *notes) {
	if all.schema.Ranks.Outranks(all.roster.Attached(), s.Rank()) {
		s.expiry.outranked.Store(new(all.now))
	}
}

// storeRanks gives the schema the ranks that the start knows of, unless it has them.
func (s *startup) storeRanks(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		return s.Keys.EditRanks(tx, func(stored *format.Ranks) {
			*stored = mergeRanks(*stored, s.expiry.ranks)
		})
	})
}

// lacksRanks reports whether the ranks in a schema lack one that the start knows of. A process of
// v0.9 drops them when it writes the schema, and so does the deletion of the table.
func (s *startup) lacksRanks(stored format.Ranks) bool {
	known := s.expiry.ranks
	if stored.IsZero() {
		return known.Highest() > 0
	}
	return slices.ContainsFunc(known.Had, func(rank int) bool { return !stored.Has(rank) })
}

// mergeRanks returns the ranks of a schema, with those that a start knows of.
func mergeRanks(stored, known format.Ranks) format.Ranks {
	if stored.IsZero() {
		return format.Ranks{Had: known.Had, Unranked: known.Unranked, Lowest: known.Unranked}
	}
	merged := stored.With(known.Had...)
	if known.Unranked != stored.Unranked { // a process of v0.9 has applied another version
		merged.Unranked = known.Unranked
		merged.Lowest = min(merged.Lowest, known.Unranked)
		merged.Raising = 0
	}
	return merged
}
