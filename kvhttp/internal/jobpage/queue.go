package jobpage

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/data"
)

// viewTime is how long after its request a view stops to read jobs.
const viewTime = 800 * time.Millisecond

// queueView shows the jobs of an address.
type queueView struct {
	Address address
	admin.QueueReport
	Cards   map[string]number // by the tab; in the address's lane
	KeptFor time.Duration     // 0 if that is not known

	extent
	Count, Exact number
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
	v = &queueView{Address: a}
	if v.QueueReport, err = data.Queue(ctx, n, a.queue()); err != nil {
		return nil, err
	} else if err := v.readCards(ctx, n); err != nil {
		return nil, err
	} else if v.KeptFor, err = a.queue().KeptFor(n.Reader(ctx)); err != nil {
		return nil, err
	} else if v.Schedules, err = readSchedules(n.Reader(ctx), a, 0, fewSchedules); err != nil {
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
	return v, nil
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
			v.Cards[tab] = number{count, more}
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
	v.Count, v.Exact = v.Counted(s.count(a)), v.Counted(s.count(a.Exactly()))
	if a.After("") == a.Card(a.Tab()) && a.From == "" && v.Next == "" {
		v.Cards[a.Tab()] = v.Count // the card was counted a moment earlier
	}
	v.Batches = v.batches(s)
	v.Lanes = s.lanes.list(a, maxLanes)
	if a.ErrorGroup == "" {
		v.Groups = s.commonGroups()
		v.MoreGroups = len(s.groups) - len(v.Groups)
	} else if len(jobs) > 0 {
		v.Cause = rawqueue.Cause(jobs[0].Error)
	}
}

// Counted returns a count of the survey, which is a lower bound unless that has read all jobs.
func (v *queueView) Counted(n int) number { return number{n, v.Next != ""} }

// FirstRow and LastRow are the numbers of the page's rows among all.
func (v *queueView) FirstRow() int { return v.Address.Page*rowsPerPage + 1 }
func (v *queueView) LastRow() int  { return v.Address.Page*rowsPerPage + len(v.Rows) }

// batch is a part of the view's jobs that the same actions fit.
type batch struct {
	Address address
	Count   number
}

// batches divides the jobs by their state, and those of a search by how well they match.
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
	for _, part := range parts {
		exact := 0
		if a.Text != "" {
			exact = s.count(part.Exactly())
		}
		if exact > 0 {
			all = append(all, batch{part.Exactly(), v.Counted(exact)})
		}
		if count := s.count(part); count > exact {
			all = append(all, batch{part, v.Counted(count)})
		}
	}
	return all
}

// condition is what an operator wants to know first of a queue. Tone is a class of the style.
type condition struct{ Tone, Text string }

func conditionOf(q admin.QueueReport) condition {
	switch {
	case q.Paused:
		return condition{"watch", "Paused"}
	case q.Consumers == 0 && q.Due > 0:
		return condition{"act", "No consumer"}
	case q.Overdue > 0:
		return condition{"act", "Overdue jobs"}
	case q.Failing > 0:
		return condition{"watch", "Failing jobs"}
	case q.Dead > 0:
		return condition{"watch", "Dead jobs"}
	case q.Due+q.Running > 0:
		return condition{"busy", "At work"}
	}
	return condition{"ok", "All right"}
}

// A view has a few periodic jobs beside its rows. It counts up to maxSchedules more.
const fewSchedules, maxSchedules = 10, 1000

// scheduleList has some of the periodic jobs of a queue, or of a lane.
type scheduleList struct {
	Address address
	List    []rawqueue.Series
	More    number // behind these
}

func readSchedules(r kv.Reader, a address, skip, limit int) (scheduleList, error) {
	l := scheduleList{Address: a.Home(a.LaneName).OnPage(skip / limit)}
	for p, err := range a.selection().Schedules(r) {
		switch {
		case err != nil:
			return l, err
		case skip > 0:
			skip--
		case len(l.List) < limit:
			p.Value = nil
			l.List = append(l.List, p)
		case l.More.N < maxSchedules:
			l.More.N++
		default:
			l.More.AtLeast = true
			return l, nil
		}
	}
	return l, nil
}
