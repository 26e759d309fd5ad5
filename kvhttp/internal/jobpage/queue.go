package jobpage

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/data"
)

// viewTime is how long after its request a view stops to read jobs.
// It leaves room to answer within a second.
const viewTime = 600 * time.Millisecond

// queueState has the figures of a queue. Its Consumers are only those whose process answers.
type queueState struct {
	admin.QueueReport
	Silent int // the other consumers, whose leases have not expired yet
}

func (q *queueState) discount(silent int) {
	q.Silent = silent
	q.Consumers = max(q.Consumers-silent, 0)
}

func readQueues(ctx context.Context, n *kv.Node) ([]queueState, error) {
	reports, err := data.Queues(ctx, n)
	if err != nil {
		return nil, err
	}
	processes := rawqueue.NewProcesses(n)
	all := make([]queueState, len(reports))
	for i, report := range reports {
		all[i].QueueReport = report
		if report.Consumers == 0 {
			continue
		}
		silent, err := processes.SilentConsumers(ctx, rawqueue.Named(report.Name))
		if err != nil {
			return nil, err
		}
		all[i].discount(silent)
	}
	return all, nil
}

// queueView shows the jobs of an address.
type queueView struct {
	Address address
	Asked   address // as the request has it, without a state that the page has chosen
	Scope   address // what a search keeps: the lane, and a state or an error that was chosen
	queueState
	Condition condition         // of the address's lane, or else of the queue
	Cards     map[string]number // by the tab; in the address's lane
	KeptFor   time.Duration     // 0 if that is not known

	extent
	Count, Exact number
	Found        int // the jobs that the survey has read, and that its pages list
	Batches      []batch
	Groups       []group
	MoreGroups   int
	Cause        string // of the address's error group
	Lanes        laneList
	Rows         []row

	Schedules scheduleList
}

func readQueue(ctx context.Context, n *kv.Node, a address) (v *queueView, err error) {
	until := time.Now().Add(viewTime)
	v = &queueView{Address: a, Asked: a, Scope: a.WithText("")}
	if v.QueueReport, err = data.Queue(ctx, n, a.queue()); err != nil {
		return nil, err
	} else if err := v.readCards(ctx, n); err != nil {
		return nil, err
	} else if v.KeptFor, err = a.queue().KeptFor(n.Reader(ctx)); err != nil {
		return nil, err
	}
	e, err := newExplainer(ctx, n, a.queue())
	if err != nil {
		return nil, err
	}
	v.discount(e.silent)
	if err := v.readCondition(ctx, n); err != nil {
		return nil, err
	}
	v.Schedules, err = e.readSchedules(a.Home(a.LaneName).WithText(a.Text), fewSchedules)
	if err != nil {
		return nil, err
	}
	if a.AnyTab {
		v.Address = a.inTab(v.firstTab())
		v.Address.Page = a.Page
	}
	s := newSurvey(v.Address)
	if v.extent, err = walk(ctx, n, v.Address, until, s.add); err != nil {
		return nil, err
	}
	v.show(s)
	if err := v.countLanes(ctx, n); err != nil {
		return nil, err
	}
	return v, e.markRows(v.Rows)
}

// readCondition judges a lane by its own jobs. It takes only the pause and the consumers from the
// queue.
func (v *queueView) readCondition(ctx context.Context, n *kv.Node) error {
	if v.Address.LaneName == "" {
		v.Condition = conditionOf(v.QueueReport)
		return nil
	}
	s, err := v.Address.selection().LaneStats(ctx, n)
	if err != nil {
		return err
	}
	v.Condition = conditionOf(admin.QueueReport{Paused: v.Paused, Consumers: v.Consumers,
		Due: s.Due, Scheduled: v.Cards["waiting"].N - s.Due, Running: v.Cards["running"].N,
		Failing: v.Cards["failing"].N, Dead: v.Cards["dead"].N, Overdue: s.Overdue,
		Incompatible: s.Incompatible})
	return nil
}

// countLanes counts the lanes of a card by their keys, if the walk has not read all its jobs. The
// walk reads lane after lane, so it may have missed the largest.
func (v *queueView) countLanes(ctx context.Context, n *kv.Node) error {
	a := v.Address
	if v.Next == "" || a.LaneName != "" || !a.isCard() {
		return nil
	}
	counts, more, err := a.selection().CountLanes(ctx, n)
	if err != nil {
		return err
	}
	v.Lanes = laneCounts(counts).list(a, maxLanes, more)
	return nil
}

func (v *queueView) readCards(ctx context.Context, n *kv.Node) error {
	v.Cards = map[string]number{}
	if v.Address.LaneName == "" {
		v.Cards = map[string]number{"waiting": capped(v.Due + v.Scheduled),
			"running": capped(v.Running), "failing": capped(v.Failing), "dead": capped(v.Dead)}
	}
	for _, tab := range tabs {
		if _, known := v.Cards[tab]; !known {
			count, more, err := v.Address.Card(tab).selection().Count(ctx, n)
			if err != nil {
				return err
			}
			v.Cards[tab] = number{N: count, AtLeast: more}
		}
	}
	return nil
}

// tabs are those that have a card, by how much they matter to an operator.
var tabs = []string{rawqueue.TabFailing, "waiting", "dead", "running", "done", "cancelled"}

func (v *queueView) firstTab() string {
	for _, tab := range tabs {
		if v.Cards[tab].N > 0 {
			return tab
		}
	}
	return "waiting"
}

func (v *queueView) show(s *survey) {
	jobs, page := s.page()
	v.Address.Page = page
	a := v.Address
	selection := a.selection()
	for _, j := range jobs {
		v.Rows = append(v.Rows, rowOf(a, j, selection.Hit(j)))
	}
	v.Found = s.count(a)
	v.Count, v.Exact = v.total(a, v.Found), v.Counted(s.count(a.Exactly()))
	if a.isCard() && v.Next == "" {
		v.Cards[a.Tab()] = v.Count // the card was counted a moment earlier
	}
	v.Batches = v.batches(s)
	v.Lanes = s.lanes.list(a, maxLanes, v.Next != "")
	if a.ErrorGroup == "" {
		v.Groups = s.commonGroups(v.Next != "")
		v.MoreGroups = len(s.groups) - len(v.Groups)
	} else if len(jobs) > 0 {
		v.Cause = rawqueue.Cause(jobs[0].Error)
	}
}

// Counted returns a count of the survey, which is a lower bound unless that has read all jobs.
func (v *queueView) Counted(n int) number { return number{N: n, AtLeast: v.Next != ""} }

// total is Counted, but takes the count of the card if the survey has stopped within that.
func (v *queueView) total(a address, counted int) number {
	if card, known := v.Cards[a.Tab()]; known && a.isCard() && v.Next != "" && card.N >= counted {
		return card
	}
	return v.Counted(counted)
}

// Title names the view in the browser's tab.
func (v *queueView) Title() string {
	a := v.Address
	title := strings.TrimSpace(a.Kind() + " jobs")
	if a.Text != "" {
		title = "search for " + shortened(a.Text)
	}
	if a.LaneName != "" {
		title += " in the lane " + a.LaneName
	}
	if a.Page > 0 {
		title += fmt.Sprint(", page ", a.Page+1)
	}
	return title
}

// FirstRow and LastRow are the numbers of the page's rows among all.
func (v *queueView) FirstRow() int { return v.Address.Page*rowsPerPage + 1 }
func (v *queueView) LastRow() int  { return v.Address.Page*rowsPerPage + len(v.Rows) }

// batch is a part of the view's jobs that the same actions fit.
type batch struct {
	Address address
	Count   number
	Actions []action // those that would find a job
}

func (v *queueView) batch(s *survey, a address, count number) batch {
	b := batch{Address: a, Count: count}
	for _, what := range a.Actions() {
		if v.Next != "" || s.hasJobFor(a, what) {
			b.Actions = append(b.Actions, what)
		}
	}
	return b
}

// batches divides the jobs by their state, and those of a search by how well they match. Exact
// matches come first.
func (v *queueView) batches(s *survey) (all []batch) {
	a := v.Address.OnPage(-v.Address.Page)
	failing := a.inTab(rawqueue.TabFailing)
	failing.State = a.State
	var parts []address
	if a.HasState(rawqueue.IsWaiting) || a.HasState(rawqueue.IsRunning) {
		parts = append(parts, failing)
	}
	for state := rawqueue.IsWaiting; state <= rawqueue.IsCancelled; state++ {
		part := a.inTab(state.String())
		part.Failing = a.Failing
		itsFailing := part
		itsFailing.Failing = true
		if a.HasState(state) && (state >= rawqueue.IsDead || s.count(part) > s.count(itsFailing)) {
			parts = append(parts, part)
		}
	}
	var others []batch
	for _, part := range parts {
		exact := 0
		if a.Text != "" {
			exact = s.count(part.Exactly())
		}
		if exact > 0 {
			all = append(all, v.batch(s, part.Exactly(), v.Counted(exact)))
		}
		if count := s.count(part); count > exact {
			others = append(others, v.batch(s, part, v.total(part, count)))
		}
	}
	return append(all, others...)
}

// condition is what an operator wants to know first of a queue. Tone is a class of the style.
type condition struct{ Tone, Text string }

func conditionOf(q admin.QueueReport) condition {
	switch {
	case q.Paused:
		return condition{"watch", "Paused"}
	case q.Consumers == 0 && q.Due+q.Running > 0:
		return condition{"act", "No consumer"}
	case q.Overdue > 0:
		return condition{"act", "Overdue jobs"}
	case q.Failing > 0:
		return condition{"watch", "Failing jobs"}
	case q.Dead > 0:
		return condition{"watch", "Dead jobs"}
	case q.Incompatible > 0:
		return condition{"watch", "Unknown fields"}
	case q.Consumers == 0 && q.Scheduled > 0:
		return condition{"watch", "No consumer"}
	case q.HeldSchedules > 0:
		return condition{"watch", "Held schedules"}
	case q.Due+q.Running > 0:
		return condition{"busy", "At work"}
	}
	return condition{"ok", "All right"}
}
