package jobpage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// A view reads only so much, however long its queue is.
const (
	maxJobs   = 1000
	maxBytes  = 32 << 20
	maxRows   = 50
	maxGroups = 10
	maxText   = 160 // bytes of a value or an error in a row
)

// view is the data of the template. It shows a failure, a job, a queue, or else all queues.
type view struct {
	At              time.Time
	Name            string // of the queue
	Notice, Failure string

	Queues []admin.QueueReport
	Queue  *queueView
	Job    *job
}

type queueView struct {
	admin.QueueReport
	Tab       string        // failing, a state, or "found"
	Lane      rawqueue.Lane // of the waiting jobs that are shown; "" for all
	Rows      []job
	Next      string // the cursor of the next rows
	Groups    []group
	Partial   bool // the groups do not have all jobs
	Schedules []rawqueue.Series

	Done, Cancelled int // the jobs that KeepDone keeps
	Search          search
}

// group has the jobs whose errors begin with the same line, or those of a lane.
type group struct {
	Error string
	IDs   []string
	// Failing are those with a failed try. The button "Run now" leaves the others alone, because
	// they wait for a time that their producer has chosen.
	Failing []string
}

type job struct {
	rawqueue.History
	ID, State, Lane, Value string
	UniqueKey, CoalesceKey string
	Time                   time.Time // as rawqueue.Job.Time
}

// Event returns the word for Time.
func (j job) Event() string {
	return cmp.Or(map[string]string{"waiting": "due", "dead": "died"}[j.State], j.State)
}

// Tone returns a class of the style.
func (j job) Tone() string {
	switch {
	case j.State == rawqueue.IsDead.String():
		return "act"
	case j.State == rawqueue.IsDone.String():
		return "ok"
	case j.State == rawqueue.IsCancelled.String():
		return "calm"
	case j.Failed > 0:
		return "watch"
	case j.State == rawqueue.IsRunning.String():
		return "busy"
	}
	return "calm"
}

var errNoQueue = errors.New("the queue has no keys")

func jobOf(j rawqueue.Job) job {
	return job{History: j.History, ID: j.ID(), State: j.State().String(), Lane: j.Lane().Text(),
		UniqueKey: j.UniqueKey(), CoalesceKey: j.CoalesceKey(), Time: j.Time()}
}

// rowOf returns a job with only the beginnings of its error and its value.
func rowOf(j rawqueue.Job) job {
	row := jobOf(j)
	line, _, _ := strings.Cut(j.Error, "\n")
	row.Error, row.Value = shortened([]byte(line)), shortened(j.Data)
	return row
}

func (h *Handler) read(ctx context.Context, query url.Values) (v view, err error) {
	v.Name, v.Notice = query.Get("queue"), noticeOf(query)
	q := rawqueue.Named(v.Name)
	if v.Name != "" && !query.Has("job") {
		// A slip in the name must not look like a queue that is all right.
		if keys, err := h.node.Count(ctx, q.Key(""), kv.Limit(1)); err != nil {
			return v, err
		} else if keys == 0 && !query.Has("did") {
			return v, errNoQueue
		}
	}
	switch {
	case v.Name == "":
		v.Queues, err = data.Queues(ctx, h.node)
	case query.Has("job"):
		var j rawqueue.Job
		j, err = q.Get(h.node.Reader(ctx), query.Get("job"))
		v.Job = new(jobOf(j))
		v.Job.Value = indented(j.Data)
	default:
		v.Queue, err = h.readQueue(ctx, q, query)
	}
	return v, err
}

// indented leaves a long value as it is, because deep nesting would make it far longer.
func indented(value []byte) string {
	var b bytes.Buffer
	if len(value) > 4<<10 || json.Indent(&b, value, "", "  ") != nil {
		return string(value)
	}
	return b.String()
}

func (h *Handler) readQueue(
	ctx context.Context, q rawqueue.Queue, query url.Values,
) (v *queueView, err error) {
	tab, after := query.Get("tab"), query.Get("after")
	v, r := &queueView{Tab: tab}, h.node.Reader(ctx)
	if v.QueueReport, err = data.Queue(ctx, h.node, q); err != nil {
		return nil, err
	}
	if v.Done, err = q.CountFinished(ctx, h.node, rawqueue.IsDone); err != nil {
		return nil, err
	} else if v.Cancelled, err = q.CountFinished(ctx, h.node, rawqueue.IsCancelled); err != nil {
		return nil, err
	} else if err := v.readSchedules(q, r); err != nil {
		return nil, err
	} else if text := strings.TrimSpace(query.Get("find")); text != "" {
		return v, v.search(q, r, text, after)
	}
	states := map[string]rawqueue.State{}
	for s := rawqueue.IsWaiting; s <= rawqueue.IsCancelled; s++ {
		states[s.String()] = s
	}
	if tab != "failing" && states[tab] == 0 {
		if v.Tab = "waiting"; v.Failing > 0 {
			v.Tab = "failing"
		} else if v.Dead > 0 && v.Due+v.Scheduled == 0 {
			v.Tab = "dead"
		}
	}
	if lane := query.Get("lane"); tab == "waiting" && rawqueue.IsLane(lane) {
		v.Lane = rawqueue.Lane(lane)
	}
	jobs, cursor := q.FailingJobs(r, after), rawqueue.Job.ID
	if v.Tab != "failing" {
		jobs = q.List(r, rawqueue.Filter{State: states[v.Tab], Lane: v.Lane}, after)
		cursor = func(j rawqueue.Job) string { return j.QueueKey }
	}
	return v, v.readJobs(jobs, cursor)
}

func (v *queueView) readJobs(
	jobs iter.Seq2[rawqueue.Job, error], cursor func(rawqueue.Job) string,
) error {
	grouped := v.Tab == "failing" || v.Tab == "dead" || v.Lane != ""
	byError, read, size, last := map[string]group{}, 0, 0, ""
	for j, err := range jobs {
		if err != nil {
			return err
		} else if len(v.Rows) == maxRows || size > maxBytes {
			v.Next = last
		}
		if v.Partial = read == maxJobs || size > maxBytes; v.Partial || v.Next != "" && !grouped {
			break
		}
		if v.Next == "" {
			v.Rows, last = append(v.Rows, rowOf(j)), cursor(j)
		}
		if read, size = read+1, size+len(j.Data); j.IsRoutine() {
			continue // whoever cancels a flood does not mean the lane's periodic jobs
		}
		line, _, _ := strings.Cut(j.Error, "\n")
		if v.Lane != "" {
			line = "" // one group has them all
		}
		g := byError[line]
		if g.IDs = append(g.IDs, j.ID()); j.Failed > 0 {
			g.Failing = append(g.Failing, j.ID())
		}
		byError[line] = g
	}
	if !grouped {
		return nil
	}
	lines := slices.SortedFunc(maps.Keys(byError), func(a, b string) int {
		return cmp.Or(len(byError[b].IDs)-len(byError[a].IDs), strings.Compare(a, b))
	})
	v.Partial = v.Partial || len(lines) > maxGroups
	for _, line := range lines[:min(len(lines), maxGroups)] {
		g := byError[line]
		g.Error = shortened([]byte(line))
		v.Groups = append(v.Groups, g)
	}
	return nil
}

func (v *queueView) readSchedules(q rawqueue.Queue, r kv.Reader) error {
	for p, err := range q.AllSeries(r) {
		if err != nil || len(v.Schedules) == maxRows {
			return err
		}
		p.Value = nil
		v.Schedules = append(v.Schedules, p)
	}
	return nil
}

func shortened(text []byte) string {
	if len(text) <= maxText {
		return string(text)
	}
	return strings.ToValidUTF8(string(text[:maxText]), "") + "…"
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

// button is the data of a form.
type button struct{ Action, Label, IDs string }

func newButton(action, label, ids string) button { return button{action, label, ids} }

// joined returns IDs as a form has them.
func joined(ids []string) string { return strings.Join(ids, " ") }

// link returns a query of names and values.
func link(pairs ...string) string {
	query := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		query.Set(pair[0], pair[1])
	}
	return "?" + query.Encode()
}

func count(n int) string {
	if n >= rawqueue.MaxCount {
		return words.Number(int64(n)) + "+"
	}
	return words.Number(int64(n))
}

func relative(t, now time.Time) string {
	if t.After(now) {
		return "in " + words.Duration(t.Sub(now).Round(time.Second).Seconds())
	}
	return words.Age(now, t) + " ago"
}
