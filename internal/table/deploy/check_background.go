package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/cascade"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/indexing"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file is the check of one table that nobody has asked for. It has two stages. For each, a
// process takes a lease in the first of its tables by name, which all processes of a program have
// in common. It then checks those that are due, beginning with the one that was tried longest ago.
// For each table it takes the lease of kvctl's requests, and gives that up as soon as there is one.
//
// Repairs go by index, at full speed. Keys that another running build needs are left alone, and a
// repair stops when such a build enters. Marks and unbuilt indexes are left to the sweeper and to
// Prepare.

// checkStage says how much a background check looks at.
type checkStage int

const (
	// comparing reads the records in plain scans, and compares their keys and expiries with the
	// build's functions. That finds all that a changed function can cause, so it runs at half
	// speed.
	comparing checkStage = iota
	// auditing also finds raw writes to entries and counters, and orphans. It needs a snapshot, and
	// runs at a low priority. But a snapshot also costs the writers, because the primary saves
	// what they overwrite. So beside more than 2,000 written keys a second, it only compares.
	auditing
)

// backgroundCheck is one run of a stage in one table.
type backgroundCheck struct {
	table   *table.Table
	n       *kv.Node
	build   build
	stage   checkStage
	outcome format.Outcome
	repair  format.Repair
	// The renewals of the lease read these two.
	audit     atomic.Pointer[indexing.Audit]
	repairing atomic.Pointer[[]*indexing.IndexAudit]
}

// checkInBackground runs a stage of the check if that is due. One that does not end stays due.
func (s *startup) checkInBackground(ctx context.Context, stage checkStage) {
	c := &backgroundCheck{table: s.Table, n: s.n, build: s.entry.Build(), stage: stage}
	c.outcome.Host = s.n.Status().ID
	if ctx.Err() != nil || c.mustGiveWay(ctx) {
		return
	}
	steps.WithLease(ctx, s.n, s.Keys.Checker(), c.progress, func() { c.runAndNote(ctx) })
}

// progress returns the value of the lease, which tells the status how far the check has got.
func (c *backgroundCheck) progress() []byte {
	p := format.Checking{Host: c.outcome.Host, Repairing: c.repairing.Load() != nil}
	if a := c.audit.Load(); a != nil {
		p.Records = a.Records.Load()
	}
	value, _ := json.Marshal(p) // it has only a text, a number and a bool
	return value
}

// mustGiveWay reports whether kvctl or a comparison waits for the lease, or a build has started
// that needs the keys which are being replaced. An error shows in the check itself.
func (c *backgroundCheck) mustGiveWay(ctx context.Context) bool {
	r := c.n.Reader(ctx)
	requested, _ := isRequested(r, c.table)
	if requested {
		return true
	}
	all, _, err := readNotes(r, c.table)
	if err != nil {
		return false
	}
	repairing := c.repairing.Load()
	if repairing == nil {
		all.now = c.n.Now()
		return c.stage == auditing && all.isAnyComparisonDue()
	}
	return slices.ContainsFunc(*repairing,
		func(x *indexing.IndexAudit) bool { return c.mustWait(all, x) })
}

// mustWait reports whether the repair of an index would take keys from another running build.
func (c *backgroundCheck) mustWait(all *notes, x *indexing.IndexAudit) bool {
	return x.OtherKeys && all.isDisputed(c.build, x.Name, x.Wants)
}

// editNotes changes the table's notes in a transaction, and gives edit the build's place in them.
func (c *backgroundCheck) editNotes(ctx context.Context, edit func(all *notes, own *build)) error {
	return editNotes(ctx, c.n, c.table,
		func(_ *kv.Tx, all *notes) { edit(all, all.registerBuild(c.build)) })
}

// runAndNote runs the stage if it is still due, and stores its outcome. The caller holds the lease.
func (c *backgroundCheck) runAndNote(ctx context.Context) {
	due := false
	err := c.editNotes(ctx, func(all *notes, own *build) {
		due = isComparisonDue(own, all.now)
		if c.stage == auditing {
			due = all.isAuditDue(own)
		}
		if due {
			all.checks.Tried = all.now
			c.outcome.Began = all.now
		}
	})
	if err != nil || !due {
		return
	}
	running, giveWay := context.WithCancel(ctx)
	defer giveWay()
	stop := steps.Repeat(running, func(ctx context.Context) {
		if c.mustGiveWay(ctx) {
			giveWay()
		}
	})
	err = c.run(running)
	stop()
	ended := err == nil || steps.IsFinal(err)
	if ended || running.Err() == nil {
		c.log(err)
	}
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), steps.ShutdownTimeout)
		defer cancel()
	}
	// If this fails, the check stays due.
	_ = c.editNotes(ctx, func(all *notes, own *build) {
		if ended {
			c.noteOutcome(own, all.now)
		}
		if c.hasRepaired() {
			all.checks.Repair = c.repair
			all.checks.Repair.Host = c.outcome.Host
			all.checks.Repair.At = all.now
		}
	})
}

// noteOutcome stores what a stage has found in the build's place.
func (c *backgroundCheck) noteOutcome(own *build, now time.Time) {
	last := own.Checked
	own.Checked = c.outcome
	if c.stage == auditing {
		own.Audited = true
		own.Checked.Began = last.Began
		own.Checked.Ended = last.Ended
		return
	}
	own.Checked.Ended = now
	if last.Duplicates != nil { // it may be that only the audit sees them
		own.Audited = false
	}
}

func (c *backgroundCheck) hasRepaired() bool {
	return c.repair.Records+c.repair.Entries+c.repair.Totals > 0
}

// log reports what the stage has repaired or left wrong. It is silent about a sound table.
func (c *backgroundCheck) log(err error) {
	log := hook.NodeOf(c.n).Logger().With("table", c.table.Name)
	if c.hasRepaired() {
		r := c.repair
		log.Warn("a check has repaired a table", "indexes", r.Indexes, "records", r.Records,
			"entries", r.Entries, "totals", r.Totals)
	}
	if c.outcome.Waiting != nil {
		log.Warn("indexes do not fit this program, and their repair waits",
			"indexes", c.outcome.Waiting)
	}
	if c.outcome.Expiries > 0 {
		log.Warn("records stay longer than Options.Expires says; raise "+
			"Options.ExpiresVersion to apply it", "records", c.outcome.Expiries)
	}
	if c.outcome.Expiring > 0 {
		log.Warn("records expire although Options.Expires says that they never do; raise "+
			"Options.ExpiresVersion to keep them", "records", c.outcome.Expiring)
	}
	if steps.IsFinal(err) {
		log.Error("a check has found a record that it cannot index", "error", err)
	} else if err != nil {
		log.Warn("the check of a table has failed, and will begin again", "error", err)
	}
}

// run examines the table and repairs it. Unless it fails itself, it returns the errors of the first
// records that it could not repair.
func (c *backgroundCheck) run(ctx context.Context) (err error) {
	defer func() {
		if steps.IsFinal(err) && !errors.Is(err, table.ErrTaken) {
			c.outcome.Unfit = true
		}
	}()
	defer steps.RecoverAsError(&err)
	a, err := c.examine(ctx)
	if err != nil {
		return err
	}
	r := &indexing.Repairer{Table: c.table, N: c.n, Pace: steps.LowPriority}
	// This comes first, because records may be about to expire.
	if err := checkExpiries(ctx, r, a, &c.outcome); err != nil {
		return err
	}
	err = c.repairIndexes(ctx, a, r)
	// These count even if the repair has failed.
	c.outcome.Duplicates = r.Taken
	c.outcome.Unfit = r.Unfit != nil
	if err != nil {
		return err
	}
	if c.stage == auditing { // nothing can repair orphans, so they are only logged
		if err := cascade.CountOrphans(ctx, c.n, c.table, steps.LowPriority, new(int)); err != nil {
			return err
		}
	}
	return errors.Join(r.Duplicate, r.Unfit)
}

// examine reads the table, for those of the build's indexes that are complete.
func (c *backgroundCheck) examine(ctx context.Context) (*indexing.Audit, error) {
	t, n := c.table, c.n
	if err := steps.MendSchema(ctx, n, t, false); err != nil {
		return nil, err
	}
	s, err := steps.CurrentSchema(ctx, n, t, table.Key{})
	if err != nil {
		return nil, err
	}
	isComplete := func(x *table.Index) bool {
		stored, err := x.BuiltIn(s)
		return err == nil && stored.Unique == stored.Claimed
	}
	a := &indexing.Audit{Table: t.WithIndexes(isComplete), N: n, Unasked: true}
	c.audit.Store(a)
	if c.stage == auditing {
		return a, a.Run(ctx, steps.LowPriority)
	}
	return a, a.ExamineAll(ctx, steps.HalfSpeed)
}

// repairIndexes repairs the wrong indexes that need not wait, and notes the others in the outcome.
func (c *backgroundCheck) repairIndexes(
	ctx context.Context, a *indexing.Audit, r *indexing.Repairer,
) error {
	var current *notes
	err := steps.Persist(ctx, func() error {
		return c.editNotes(ctx, func(all *notes, _ *build) { current = all })
	})
	if err != nil {
		return err
	}
	if current == nil { // the table has been deleted
		return nil
	}
	var wrong []*indexing.IndexAudit
	c.outcome.Wants = map[string]string{}
	for _, x := range a.Indexes {
		switch {
		case c.mustWait(current, x):
			c.outcome.Waiting = append(c.outcome.Waiting, x.Name)
			c.outcome.Wants[x.Name] = x.Wants
		case x.IsWrong():
			wrong = append(wrong, x)
			c.repair.Indexes = append(c.repair.Indexes, x.Name)
		}
	}
	a.Indexes = slices.DeleteFunc(a.Indexes,
		func(x *indexing.IndexAudit) bool { return slices.Contains(c.outcome.Waiting, x.Name) })
	r.Table = c.table.WithIndexes(
		func(x *table.Index) bool { return slices.Contains(c.repair.Indexes, x.Name) })
	if wrong == nil { // it still names the records that cannot be read, and tidies the sums
		return r.Run(ctx, a)
	}
	if err := requireFullSamples(ctx, c.n, c.table); err != nil {
		return err
	}
	c.repairing.Store(&wrong)
	defer c.repairing.Store(nil)
	r.Pace = steps.FullSpeed // queries miss records until it ends
	err = r.Run(ctx, a)
	c.repair.Records = r.Repaired
	c.repair.Entries = r.Removed
	c.repair.Totals = r.Totals
	return err
}

// union returns the names of both lists in a new one, sorted and each once.
func union(names []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, more))))
}
