package load

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/rawqueue"
)

// A rewind cannot copy a schedule back, because its periods may have run since. It begins those
// that have ended anew, from their next period. All others stay as they are.

// listedSchedules is how many schedules a plan names.
const listedSchedules = 20

// scheduleID names a schedule. Its key does not: that depends on whether it has Cron.
type scheduleID struct {
	queue rawqueue.Queue
	name  rawqueue.SeriesName
}

// schedulePlan is what a comparison has found of schedules.
type schedulePlan struct {
	found int // in the backup, and selected
	going map[scheduleID]bool
	ended map[scheduleID]endedSchedule
}

// endedSchedule is one that the backup has, and the cluster has not.
type endedSchedule struct {
	key      string
	when     string
	selected bool
}

func scheduleIn(e *admin.Entry) (id scheduleID, series rawqueue.Series, ok bool) {
	if e == nil {
		return id, series, false
	}
	queue, qkey := rawqueue.Locate(e.Key)
	series, ok = rawqueue.SeriesAt(qkey, e.Value)
	return scheduleID{queue, series.Name}, series, ok
}

// planSchedule notes a key of a queue, if it holds a schedule.
func (r *rewindJob) planSchedule(p pair) {
	plan := &r.plan.schedules
	if plan.going == nil {
		plan.going = map[scheduleID]bool{}
		plan.ended = map[scheduleID]endedSchedule{}
	}
	if id, _, ok := scheduleIn(p.now); ok {
		plan.going[id] = true
		delete(plan.ended, id)
	}
	id, series, ok := scheduleIn(p.then)
	if !ok {
		return
	}
	selected := r.isAsked(p.key) || r.OwnsLane(id.name.Lane())
	plan.found += oneIf(selected)
	if !plan.going[id] {
		plan.ended[id] = endedSchedule{string(p.key), series.Given().String(), selected}
	}
}

// toBegin counts the schedules that the rewind begins anew.
func (p *schedulePlan) toBegin() (n int) {
	for _, s := range p.ended {
		n += oneIf(s.selected)
	}
	return n
}

// unselected returns the keys of the schedules that have ended, and that the rewind leaves so.
func (p *schedulePlan) unselected() (keys []string) {
	for _, s := range p.ended {
		if !s.selected {
			keys = append(keys, s.key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (p *schedulePlan) describe() []string {
	var lines []string
	for id, s := range p.ended {
		if !s.selected {
			continue
		}
		name := id.name.Text()
		if lane := id.name.Lane(); lane != "" {
			name += " of " + lane.Text()
		}
		lines = append(lines,
			console.Escape(fmt.Sprintf("  %s, in queue %s: %s", name, id.queue.Name(),
				s.when)))
	}
	if lines == nil {
		return nil
	}
	slices.Sort(lines)
	head := fmt.Sprintf("Schedules that have ended since, and begin anew with their next period: "+
		"%d. The periods that they have missed do not run.", len(lines))
	if len(lines) > listedSchedules {
		lines = append(lines[:listedSchedules], "  …")
	}
	return append([]string{head}, lines...)
}

// beginSchedules begins the selected schedules anew. It must follow the records, so that a run
// finds its data.
func (w *rewindWriter) beginSchedules(ctx context.Context) error {
	begun := 0
	defer func() { fmt.Fprintf(w.Out, "Schedules begun anew: %d\n", begun) }()
	flush := func() error {
		o, err := w.send(ctx, admin.Write{Action: admin.Revive})
		begun += o.Done
		return err
	}
	err := w.source.Pages(ctx, w.query, time.Now(), func(page admin.Page) error {
		for _, e := range page.List {
			id, _, ok := scheduleIn(&e)
			if ok && w.plan.schedules.ended[id].selected && w.batch.Add(e) {
				if err := flush(); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}
