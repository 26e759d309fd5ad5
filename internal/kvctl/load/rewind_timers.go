package load

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/kvctl/jobs"
	"github.com/hessonite/kv/internal/rawqueue"
)

// This file rewinds the timers of the tenants' lanes: the jobs that have had no attempt, and whose
// time has not come yet. The key of a timer has its ID and its time, so they are compared by their
// keys, as records are. One that Coalesce has moved is cancelled, and then restored.

// timerPlan is what a comparison has found of the jobs in the tenants' lanes.
type timerPlan struct {
	found                 int // timers in the backup that are selected, due or not
	restore, cancel, same int
	// missed are the timers of the backup whose time has come, and that the cluster lacks.
	missed      int
	firstMissed []string
	// unselected has the lanes whose timers differ, and that may be another tenant's.
	unselected []rawqueue.Lane

	othersThen int // jobs that only the backup has, and that are no timers
	othersNow  int // jobs of the cluster that stay, and are not counted in same
}

// timerChange is what a rewind does about the key of a job.
type timerChange int

const (
	timerStays timerChange = iota
	timerRestored
	timerCancelled
	timerMissed
)

// compareJobs calls f for each key of a job in the tenants' lanes, also if selectsTimer does not
// hold. j is the job of the backup, or else that of the cluster.
func (r *rewindJob) compareJobs(
	ctx context.Context, f func(p pair, j rawqueue.Job, change timerChange) error,
) error {
	if r.lanes == nil {
		return nil
	}
	// A timer that has had an attempt since, or was made due, is not missing. It has another key.
	moved := map[string]bool{}
	for e, err := range r.liveEntries(ctx, r.jobs) {
		if err != nil {
			return err
		}
		_, j := jobs.Decode(*e)
		if slices.Contains(r.lanes, j.Lane()) && j.HasMoved() &&
			(r.onlyAdd || !j.IsAhead(time.Now())) {
			moved[j.ID()] = true
		}
	}
	return r.compare(ctx, r.jobs, func(p pair) error {
		e := p.then
		if e == nil {
			e = p.now
		}
		_, j := jobs.Decode(*e)
		if !slices.Contains(r.lanes, j.Lane()) || !r.isKnown(p.key) {
			return nil
		}
		return f(p, j, r.changeOfTimer(p, j, moved[j.ID()]))
	})
}

// changeOfTimer decides about one key. hasMoved says that the cluster has the job under another.
func (r *rewindJob) changeOfTimer(p pair, j rawqueue.Job, hasMoved bool) timerChange {
	isMissing := p.now == nil && j.IsTimer() && !hasMoved
	isAhead := j.IsAhead(time.Now())
	switch {
	case isMissing && isAhead:
		return timerRestored
	case isMissing:
		return timerMissed
	case p.then == nil && isAhead && !r.onlyAdd:
		return timerCancelled
	}
	return timerStays
}

// selectsTimer reports whether the flags say that a job of one of the lanes is the tenant's.
func (r *rewindJob) selectsTimer(key []byte, j rawqueue.Job) bool {
	return r.OwnsLane(j.Lane()) || r.isAsked(key)
}

// planTimers counts what the rewind would do to the jobs in the tenants' lanes.
func (r *rewindJob) planTimers(ctx context.Context) error {
	plan := &r.plan.timers
	return r.compareJobs(ctx, func(p pair, j rawqueue.Job, change timerChange) error {
		if !r.selectsTimer(p.key, j) {
			if change != timerStays && !slices.Contains(plan.unselected, j.Lane()) {
				plan.unselected = append(plan.unselected, j.Lane())
			}
			change = timerStays
		} else {
			wasThere := p.then != nil && j.IsTimer()
			plan.found += oneIf(wasThere)
			for _, s := range r.named {
				if slices.Contains(s.lanes, j.Lane()) {
					s.note(wasThere, change == timerCancelled)
				}
			}
		}
		plan.count(p, j, change)
		return nil
	})
}

func (t *timerPlan) count(p pair, j rawqueue.Job, change timerChange) {
	switch {
	case change == timerRestored:
		t.restore++
	case change == timerCancelled:
		t.cancel++
	case change == timerMissed:
		t.noteMissed(p.key, j)
	case p.now == nil:
		t.othersThen += oneIf(!j.IsTimer() && j.Schedule == "")
	case j.IsAhead(time.Now()):
		t.same++
	default:
		t.othersNow++
	}
}

func (t *timerPlan) noteMissed(key []byte, j rawqueue.Job) {
	t.missed++
	if t.missed <= maxNamed {
		queue, _ := rawqueue.Locate(key)
		t.firstMissed = append(t.firstMissed, fmt.Sprintf("  %s %s, due at %s", queue.Name(),
			j.ID(), j.Due().UTC().Format(time.RFC3339)))
	}
}

// row returns the line of the plan's table, and whether there is anything to show in it.
func (t *timerPlan) row() (*tablePlan, bool) {
	row := &tablePlan{changes: changes{add: t.restore, delete: t.cancel}, same: t.same}
	return row, t.restore+t.cancel+t.same > 0
}

func (t *timerPlan) describeOthers() (text []string) {
	if t.othersThen > 0 {
		text = append(text, fmt.Sprintf("Jobs of the tenant's lane that were due or had had an "+
			"attempt in the backup: %d. They do not come back, because they may have run since. "+
			"`kvctl jobs list -lane TENANT -backup BACKUP` shows them.", t.othersThen))
	}
	if t.othersNow > 0 {
		text = append(text,
			fmt.Sprintf("Jobs of the tenant's lane that stay because they are "+
				"due, have had an attempt, or belong to a schedule: %d. They will find the "+
				"earlier data. If one would delete it again, first use `kvctl jobs cancel`.",
				t.othersNow))
	}
	return text
}

func (t *timerPlan) describeMissed() []string {
	if t.missed == 0 {
		return nil
	}
	head := fmt.Sprintf(
		"Missing jobs that have fallen due since the backup: %d. They may have "+
			"run, so they do not come back, and the restored records may wait for them in vain. "+
			"`kvctl jobs list -lane TENANT -backup BACKUP` shows them.", t.missed)
	text := append([]string{head}, t.firstMissed...)
	if t.missed > maxNamed {
		text = append(text, "  …")
	}
	return text
}

// describeUnselectedTimers tells how to select the timers of a lane that may be another tenant's.
func (r *rewindJob) describeUnselectedTimers() []string {
	var prefixes []string
	for _, lane := range r.plan.timers.unselected {
		for _, kind := range (rawqueue.Filter{Lane: lane, State: rawqueue.IsWaiting}).Kinds() {
			prefixes = append(prefixes, rawqueue.Root+"*/"+kind)
		}
	}
	if prefixes == nil {
		return nil
	}
	return []string{"Future jobs of the tenant's lane differ from the backup. If they are the " +
		"tenant's, add:", "  " + r.prefixFlags(prefixes)}
}

// cancelTimers cancels the timers that were put since the backup. It must precede the records, so
// that no later job finds the earlier data. It also frees the keys of Unique and Coalesce for
// restoreTimers.
func (w *rewindWriter) cancelTimers(ctx context.Context) error {
	var queue rawqueue.Queue // a write takes the jobs of one
	flush := func() error {
		o, err := w.send(ctx, admin.Write{Action: admin.CancelTimer})
		w.cancelled += o.Done
		return err
	}
	err := w.compareJobs(ctx, func(p pair, j rawqueue.Job, change timerChange) error {
		if change != timerCancelled || !w.selectsTimer(p.key, j) {
			return nil
		}
		next, _ := rawqueue.Locate(p.key)
		if next != queue {
			if err := flush(); err != nil {
				return err
			}
			queue = next
		}
		if w.batch.Add(admin.Entry{Key: p.key}) {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}

// restoreTimers brings the missing timers back. It must follow the records, so that a job finds its
// data. It also names the timers that have fallen due since the plan, which may be long ago.
func (w *rewindWriter) restoreTimers(ctx context.Context) error {
	flush := func() error {
		o, err := w.send(ctx, admin.Write{Action: admin.RestoreTimer})
		w.restored += o.Done + o.Same
		for _, left := range o.LeftOut {
			w.loader.LeaveOut(left.Key, left.Why)
		}
		return err
	}
	var now timerPlan
	err := w.compareJobs(ctx, func(p pair, j rawqueue.Job, change timerChange) error {
		if !w.selectsTimer(p.key, j) {
			return nil
		}
		now.count(p, j, change)
		if change == timerRestored && w.batch.Add(*p.then) {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if now.missed > w.plan.timers.missed {
		console.PrintParagraphs(w.Out, now.describeMissed())
		w.missesTimers = true
	}
	return flush()
}
