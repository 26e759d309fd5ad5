package load

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/backupset"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
)

// rewindPlan is what a comparison has found.
type rewindPlan struct {
	tables []*tablePlan // in the order of their keys
	plain  tablePlan    // the keys of no table

	schedules schedulePlan
	timers    timerPlan
	tags      []string // of the keys that differ, and that no flag selects

	found, expired    int // keys of the backup
	jobsThen, jobsNow int // outside the tenants' lanes
	sequences         int // that stay ahead of the backup
	// renewed are the expired keys that the cluster still has, with another value.
	renewed      int
	firstRenewed []byte
}

// tablePlan is one row of a plan: a table, or the keys of none.
type tablePlan struct {
	changes
	same     int
	cascaded int // of those to add: see cascadePlan

	layout  format.Layout
	layouts map[bool]bool // whether its records are partitioned, in the backup and the cluster
	indexed bool          // in the backup
	state   tableState
	check   *checkRequest // the last one
}

func (t *tablePlan) lacksIndexes() bool { return t.state.lacksIndexes(t.indexed) }

func (p *rewindPlan) total() changes {
	total := p.plain.changes
	for _, t := range p.tables {
		total = total.plus(t.changes)
	}
	return total
}

func (p *rewindPlan) changesTimers() bool { return p.timers.restore+p.timers.cancel > 0 }

// rowOf returns the table of a key.
func (p *rewindPlan) rowOf(key []byte) *tablePlan {
	layout, _ := format.Locate(key)
	if layout.Prefix == "" {
		return &p.plain
	}
	i, found := slices.BinarySearchFunc(p.tables, layout.Prefix,
		func(t *tablePlan, prefix string) int { return strings.Compare(t.layout.Prefix, prefix) })
	if !found {
		p.tables = slices.Insert(p.tables, i, &tablePlan{layout: layout, layouts: map[bool]bool{}})
	}
	t := p.tables[i]
	t.layouts[layout.Partitioned] = true
	return t
}

// makePlan compares the backup with the cluster, and counts what the rewind would do. It refuses
// a selection that looks like a slip.
func (r *rewindJob) makePlan(ctx context.Context, set backupset.Set) error {
	plan := &r.plan
	compared := 0
	due := console.EveryFewSeconds()
	err := r.compare(ctx, r.query, func(p pair) error {
		compared++
		if due() {
			fmt.Fprintf(r.Errs, "Keys compared: %d\n", compared)
		}
		switch {
		case r.isOtherJob(p.key):
			plan.jobsThen += oneIf(p.then != nil && !p.expired)
			plan.jobsNow += oneIf(p.now != nil)
		case r.selects(p.key):
			r.planKey(p)
		case bytes.HasPrefix(p.key, []byte(admin.QueueRoot)):
			r.planSchedule(p)
		case r.isKnown(p.key) && r.difference(p) != changes{}:
			r.planTagged(p.key)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := r.planTimers(ctx); err != nil {
		return err
	}
	// A slip in a name or a time must not delete what is there.
	if plan.found+plan.schedules.found+plan.timers.found == 0 {
		console.PrintParagraphs(r.Out, r.describeRest())
		r.Complain("nothing was changed: the backup has no record or key of what you have " +
			"selected; check the names, or give an earlier time")
		return console.ExitLacking
	}
	for _, s := range r.named {
		if !s.found && s.deletes {
			r.Complain("nothing was changed: the backup has nothing of " + s.flag + ", so all of " +
				"that would be deleted; check the name and the time, or leave it out")
			return console.ExitLacking
		}
	}
	if r.Doubted == nil { // otherwise the rewind is refused anyway
		if err := r.planCascade(ctx, set); err != nil {
			return err
		}
	}
	for _, t := range plan.tables {
		t.state, err = readTableState(ctx, r.Console, r.client, t.layout)
		if err != nil {
			return err
		}
		if len(t.layouts) > 1 || t.layout.Fits(t.state.schema) != nil {
			return fmt.Errorf("nothing was changed: table %s is partitioned in only one of the "+
				"backup and the cluster, so its records do not fit", t.layout.Name())
		}
	}
	return nil
}

// planKey counts a key that the flags select.
func (r *rewindJob) planKey(p pair) {
	if !r.isAsked(p.key) {
		r.NoteMatch(p.key)
	}
	plan := &r.plan
	effect := r.difference(p)
	row := plan.rowOf(p.key)
	row.changes = row.plus(effect)
	row.same += oneIf(p.now != nil && effect == changes{})
	row.indexed = row.indexed || (p.then != nil && !p.expired && showsIndexes(*p.then))
	if tenant, _ := r.Match(p.key); tenant != nil && effect.add > 0 {
		r.cascade.noteParent(p.key)
	}
	plan.found += oneIf(p.then != nil)
	plan.sequences += oneIf(p.keepsSequence())
	plan.expired += oneIf(p.expired && p.now == nil)
	if p.expired && p.now != nil && !r.onlyAdd && !sameValue(*p.then, *p.now) {
		plan.renewed++
		if plan.firstRenewed == nil {
			plan.firstRenewed = p.key
		}
	}
	for _, s := range r.named {
		if !s.found && s.keys.Covers(p.key) {
			s.note(p.then != nil, effect.delete > 0)
		}
	}
}

// planTagged notes a key that differs from the backup, if it has a tenant's tag. A tag need not
// mean the tenant, so only the operator can select such keys.
func (r *rewindJob) planTagged(key []byte) {
	for _, tag := range r.tags {
		if tag.Covers(key) && !slices.Contains(r.plan.tags, string(tag)) {
			r.plan.tags = append(r.plan.tags, string(tag))
		}
	}
}

// describeRest says what will still differ from the backup, and may be the operator's to mend.
func (r *rewindJob) describeRest() (text []string) {
	if r.plan.renewed > 0 {
		text = append(text, fmt.Sprintf("Keys that keep their present value, because the one in "+
			"the backup has expired by now: %d. The first is %s. `kvctl get -backup` shows what "+
			"it held.", r.plan.renewed, r.Brief(r.plan.firstRenewed)))
	}
	if r.plan.tags != nil {
		text = append(text, "Keys with the tenant's tag differ from the backup. If they are the "+
			"tenant's, add:", "  "+r.prefixFlags(r.plan.tags))
	}
	if prefixes := r.plan.schedules.unselected(); prefixes != nil {
		text = append(text, "Schedules of the tenant's lane have ended since. If they are the "+
			"tenant's, and shall begin anew, add:", "  "+r.prefixFlags(prefixes))
	}
	return slices.Concat(text, r.describeUnselectedTimers(), r.plan.timers.describeMissed(),
		r.describeTaken(), r.describeForeign())
}

// prefixFlags returns flags that can be pasted into the same command line.
func (r *rewindJob) prefixFlags(prefixes []string) string {
	var flags []string
	for _, p := range prefixes {
		shown := r.Show([]byte(p))
		if shown[0] == '"' && !r.Quoted {
			flags = append(flags, "-quoted")
		}
		flags = append(flags, "-prefix", admin.Quote(shown))
	}
	return strings.Join(flags, " ")
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// describePlan returns the table of the changes, and the notes below it.
func (r *rewindJob) describePlan() []string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  \tadd\tchange\tdelete\tstay")
	row := func(name string, t *tablePlan) {
		fmt.Fprintf(w, "  %s\t%d\t%d\t%d\t%d\n", name, t.add, t.change, t.delete, t.same)
	}
	for _, t := range r.plan.tables {
		row("table "+console.Escape(t.layout.Name()), t)
	}
	if r.prefixArgs != nil {
		row("other keys", &r.plan.plain)
	}
	if timers, shown := r.plan.timers.row(); shown {
		row("future jobs", timers)
	}
	_ = w.Flush() // a Builder does not fail
	text := strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
	for _, name := range r.missingTables() {
		text = append(text, "Table "+name+" has no such record, in the backup or the cluster.")
	}
	for _, t := range r.plan.tables {
		if t.cascaded > 0 {
			text = append(text,
				fmt.Sprintf("Records of table %s that are added because they refer "+
					"to the tenant's with Cascade: %d.", console.Escape(t.layout.Name()),
					t.cascaded))
		}
		if t.lacksIndexes() {
			text = append(text, "Table "+t.layout.Name()+" lacks its indexes. The service will "+
				"build them.")
		}
	}
	if r.plan.sequences > 0 {
		text = append(text, fmt.Sprintf("Sequences that keep their last number, so that they give "+
			"none twice: %d.", r.plan.sequences))
	}
	if r.plan.expired > 0 {
		text = append(text, fmt.Sprintf("Keys of the backup that have expired by now, and do not "+
			"return: %d.", r.plan.expired))
	}
	if lacks := cluster.AllSlots().Minus(r.slots); !lacks.IsEmpty() {
		text = append(text, fmt.Sprintf("The backup lacks slots %.200s, whose keys stay.", lacks))
	}
	return slices.Concat(text, r.plan.schedules.describe(), r.describeJobs())
}

// missingTables returns the tables of -table in which nothing was found.
func (r *rewindJob) missingTables() []string {
	missing := map[string]bool{}
	for _, name := range r.Tables {
		missing[name] = true
	}
	for _, t := range r.plan.tables {
		delete(missing, t.layout.Name())
	}
	return slices.Sorted(maps.Keys(missing))
}

func (r *rewindJob) describeJobs() []string {
	text := r.plan.timers.describeOthers()
	if r.lanes == nil {
		text = append(text, "Jobs and locks stay as they are.")
	}
	if r.plan.jobsThen+r.plan.jobsNow > 0 {
		text = append(text, fmt.Sprintf("Selected jobs in the backup: %d, and in the cluster: %d. "+
			"Only -tenant rewinds jobs, and only the future ones of its lane.",
			r.plan.jobsThen, r.plan.jobsNow))
	}
	return text
}
