package jobpage

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/data"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// action is what a form may ask for.
type action struct {
	Name        string // in forms and links
	Verb, After string // the words around the jobs on a button
	Effect      string
	IsFinal     bool // it cannot be undone
	does        admin.Action
	outcome     string // "" if it is for the whole queue
	sequel      string // follows the outcome in a notice
}

var actions = map[string]action{
	"run": {Name: "run", Verb: "Run", After: " now", does: admin.RunNow, outcome: "made due",
		Effect: "They become due, and do not wait for the end of their backoff."},
	"retry": {Name: "retry", Verb: "Retry", does: admin.Retry, outcome: "retried",
		Effect: "They become due, and each gets all its attempts back. One with the Coalesce key " +
			"of a waiting job is merged into that."},
	"merge": {Name: "merge", does: admin.Retry, outcome: "merged",
		sequel: "This job has the same Coalesce key, and runs in its place."},
	"skip": {Name: "skip", IsFinal: true, does: admin.Cancel, outcome: "cancelled",
		sequel: "Its schedule skips that run, and goes on with the next."},
	"cancel": {Name: "cancel", Verb: "Cancel", IsFinal: true, does: admin.Cancel,
		outcome: "cancelled", Effect: "They will never run. This cannot be undone."},
	"delete": {Name: "delete", Verb: "Delete", IsFinal: true, does: admin.DeleteJob,
		outcome: "deleted", Effect: "They are removed with their values. This cannot be undone."},
	"pause":  {Name: "pause", does: admin.Pause},
	"resume": {Name: "resume", does: admin.Resume},
}

// Actions returns those that fit all jobs of an address. Only failing jobs can be run in bulk,
// because the others wait for a time that their producer has chosen.
func (a address) Actions() []action {
	switch {
	case a.State == rawqueue.IsDead:
		return []action{actions["retry"], actions["delete"]}
	case a.State.IsFinished():
		return []action{actions["delete"]}
	case a.HasState(rawqueue.IsDead):
		return nil
	case a.Failing && a.HasState(rawqueue.IsWaiting):
		return []action{actions["run"], actions["cancel"]}
	}
	return []action{actions["cancel"]}
}

// spares reports whether the action leaves jobs of a kind alone when it is done in bulk. Whoever
// cancels a flood does not mean the lane's periodic jobs.
func (what action) spares(k kind) bool {
	return k.routine || (what.does == admin.RunNow && k.state != rawqueue.IsWaiting)
}

// form is the data of a button. It names its jobs by their IDs, so it changes none that the
// operator was not told of.
type form struct {
	Target, Order, Action, Label, IDs string
}

func newForm(target, action, label, ids string) form {
	return form{target, rand.Text(), action, label, ids}
}

// One form takes at most maxBulk jobs, and maxIDBytes of their IDs. Proxies often refuse a request
// of more than maxForm.
const (
	maxBulk, maxIDBytes = 10_000, 900 << 10
	maxForm             = 1 << 20
	// questionTime is how long a question looks for its jobs.
	questionTime = 10 * time.Second
)

// question asks whether to do an action to the jobs of an address.
type question struct {
	Address address
	Action  action
	IDs     []string
	extent
	Partial int // jobs that have the text only as a part of something else
	Spared  int // jobs of the address that the action leaves alone
	Runs    int // of periodic jobs, among the IDs
	Cause   string
	Lanes   laneList
	Rows    []row // the first few
}

const rowsOfQuestion = 5

func readQuestion(ctx context.Context, n *kv.Node, a address, what action) (*question, error) {
	q := &question{Address: a, Action: what}
	lanes, selection := laneCounts{}, a.selection()
	size := 0
	take := func(j rawqueue.Job, m rawqueue.Match) bool {
		if what.spares(kindOf(j, m)) {
			q.Spared++
			return true
		}
		if len(q.Rows) < rowsOfQuestion {
			q.Rows = append(q.Rows, rowOf(a, j, selection.Hit(j)))
		}
		if m == rawqueue.PartialMatch {
			q.Partial++
		}
		if j.Schedule != "" && j.State() < rawqueue.IsDead {
			q.Runs++
		}
		q.IDs = append(q.IDs, j.ID())
		lanes[j.Lane()]++
		size += len(j.ID()) + len(" ")
		return len(q.IDs) < maxBulk && size < maxIDBytes
	}
	var err error
	q.extent, err = walk(ctx, n, a, time.Now().Add(questionTime), take)
	if err != nil {
		return nil, err
	}
	e, err := newExplainer(ctx, n, a.queue())
	if err != nil {
		return nil, err
	}
	q.Lanes = lanes.list(a, maxLanes, false) // they count the jobs of the form
	if len(q.Rows) > 0 && a.ErrorGroup != "" {
		q.Cause = rawqueue.Cause(q.Rows[0].Error)
	}
	return q, e.markRows(q.Rows)
}

// Label says what the button does, and to whose jobs.
func (q *question) Label() string {
	whose := ""
	if q.Lanes.Count == 1 {
		whose = " of " + q.Lanes.Largest[0].Address.LaneName
	} else if q.Lanes.Count > 1 {
		whose = " of " + words.Count(q.Lanes.Count, "lane")
	}
	if whose != "" && q.Lanes.Without > 0 {
		whose += " or of no lane"
	}
	return q.Action.Verb + " " + q.Address.Jobs(number{N: len(q.IDs)}) + whose + q.Action.After
}

// Form returns the button.
func (q *question) Form() form {
	return newForm(q.Address.Link(), q.Action.Name, q.Label(), strings.Join(q.IDs, " "))
}

// act does what a form asks for, to those of its jobs that the address still has.
func (h *Handler) act(ctx context.Context, w http.ResponseWriter, r *http.Request, a address) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	what, known := actions[r.PostFormValue("action")]
	order := data.Order{Name: r.PostFormValue("order"), Queue: a.queue(), Action: what.does,
		IDs: strings.Fields(r.PostFormValue("ids")), Filter: a.Filter}
	if what.outcome == "" {
		order.IDs = []string{""}
	}
	if !known || len(order.IDs) > maxBulk || !rawqueue.IsName(order.Name) {
		h.fail(w, r, http.StatusBadRequest, "That is no form of this page. Nothing was changed.")
		return
	}
	twin := ""
	if job := r.URL.Query().Get("job"); job != "" && what.does == admin.Retry {
		twin = h.twinOf(ctx, a, job)
	}
	changed, err := data.Steer(ctx, h.node, order)
	hook.NodeOf(h.node).Logger().Info("an operator has steered jobs", "queue", a.Queue,
		"action", what.Name, "keys", changed, "failed", err != nil)
	if err != nil {
		h.send(w, r, http.StatusServiceUnavailable, view{
			Failure: "That has stopped after at least " + words.Count(changed, "job") + ".",
			Advice:  "Reload this page to do the rest.", Cause: err.Error()})
		return
	}
	back := a.After("").Link()
	switch job := r.URL.Query().Get("job"); {
	case job == "":
	case changed > 0 && twin != "" && h.wasMerged(ctx, a, job):
		what, back = actions["merge"], a.Job(twin)
	case changed > 0 && what.IsFinal:
		back = a.Home("").Link()
	default:
		back = a.Job(job)
	}
	if what.outcome != "" {
		back += "&" + url.Values{"did": {what.Name}, "done": {strconv.Itoa(changed)},
			"of": {strconv.Itoa(len(order.IDs))}, "order": {order.Name}}.Encode()
	}
	w.Header().Set("Location", back)
	w.WriteHeader(http.StatusSeeOther)
}

// twinOf returns the ID of the job into which a retry would merge a dead one. After an error it
// returns "", which costs the operator only a link.
func (h *Handler) twinOf(ctx context.Context, a address, id string) string {
	j, err := a.queue().Get(h.node.Reader(ctx), id)
	if err != nil {
		return ""
	}
	twin, _ := a.queue().WaitingTwin(ctx, h.node, j)
	return twin
}

// wasMerged reports whether a job has ended by its retry. Without KeepDone it leaves no record.
func (h *Handler) wasMerged(ctx context.Context, a address, id string) bool {
	j, err := a.queue().Find(h.node.Reader(ctx), id)
	return err == nil && (j.State() == 0 || j.MergedInto() != "")
}
