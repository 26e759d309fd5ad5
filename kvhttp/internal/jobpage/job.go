package jobpage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonescape"
	"github.com/hessonite/kv/internal/rawqueue"
)

// job has what both a row and the page of a job show.
type job struct {
	rawqueue.Job
	Address address
	Overdue bool // it runs past its time limit
}

// Event returns the word for Time.
func (j job) Event() string {
	state := j.State().String()
	return cmp.Or(map[string]string{"waiting": "due", "dead": "died"}[state], state)
}

// Tone returns a class of the style.
func (j job) Tone() string {
	if j.Overdue {
		return "act"
	}
	if j.Failed > 0 && j.State() < rawqueue.IsDead {
		return toneOf(rawqueue.TabFailing)
	}
	return toneOf(j.State().String())
}

func toneOf(tab string) string {
	tones := map[string]string{"dead": "act", "done": "ok", "failing": "watch", "running": "busy"}
	return cmp.Or(tones[tab], "calm")
}

// IsOver reports whether the job's last error no longer says what is wrong with it.
func (j job) IsOver() bool {
	return j.State().IsFinished() || j.Failed == 0 && j.State() != rawqueue.IsDead
}

// row is a job in a list.
type row struct {
	job
	Value, Cause string // shortened
	// These are for a search. Hit is nil if the row shows the text anyway.
	Partial bool
	Hit     *excerpt
}

func rowOf(a address, j rawqueue.Job, hit rawqueue.Hit) row {
	r := row{job: job{Job: j, Address: a}, Value: beginning(string(jsonescape.Readable(j.Data))),
		Cause: shortened(rawqueue.Cause(j.Error)), Partial: hit.Match == rawqueue.PartialMatch}
	isShown := hit.Field == "ID" || hit.Field == "lane" || hit.Field == "schedule" ||
		hit.Text == r.Value || hit.Text == r.Cause
	if r.Partial || hit.Match == rawqueue.ExactMatch && !isShown {
		r.Hit = excerptOf(hit)
	}
	return r
}

// markOverdue sets Overdue in some rows.
func markOverdue(r kv.Reader, q rawqueue.Queue, rows []row) error {
	var jobs []rawqueue.Job
	for _, row := range rows {
		jobs = append(jobs, row.Job)
	}
	overdue, err := q.Overdue(r, jobs...)
	for i := range rows {
		rows[i].Overdue = overdue[rows[i].ID()]
	}
	return err
}

// jobView is the page of one job.
type jobView struct {
	job
	Holdup string    // why it does not start, if it waits
	Series *schedule // nil unless it belongs to one that goes on
	IsRun  bool      // it is the present run of Series
	Twin   string    // the ID of the job into which a retry would merge it
}

// readJob fails with kv.ErrNotFound if no job has the ID.
func readJob(ctx context.Context, n *kv.Node, a address, id string) (*jobView, error) {
	q, r := a.queue(), n.Reader(ctx)
	j, err := q.Get(r, id)
	if err != nil {
		return nil, err
	}
	in, err := q.Intake(ctx, n)
	if err != nil {
		return nil, err
	}
	overdue, err := q.Overdue(r, j)
	if err != nil {
		return nil, err
	}
	v := &jobView{job: job{j, a.Home(""), overdue[j.ID()]}}
	if j.State() == rawqueue.IsWaiting {
		v.Holdup = holdup(j, in, n.Now())
	}
	if j.Schedule != "" {
		return v, v.readSeries(r, in, n.Now())
	}
	v.Twin, err = q.WaitingTwin(ctx, n, j)
	return v, err
}

func (v *jobView) readSeries(r kv.Reader, in rawqueue.Intake, now time.Time) error {
	q := v.Address.queue()
	p, isRun, err := q.SeriesOf(r, v.Job)
	if err != nil || p.Stopped {
		return err
	}
	s, err := readSchedule(r, q, p, in, now)
	v.Series, v.IsRun = &s, isRun
	return err
}

// Value leaves a long value in one line, because deep nesting would make it far longer.
func (v jobView) Value() string {
	value := jsonescape.Readable(v.Data)
	var b bytes.Buffer
	if len(value) > 4<<10 || json.Indent(&b, value, "", "  ") != nil {
		return string(value)
	}
	return b.String()
}

// Selection is what the job must still be in for the page's buttons. One that waits may run by then.
func (v jobView) Selection() address {
	if v.State() < rawqueue.IsDead {
		return v.Address.Card(rawqueue.TabAlive)
	}
	return v.Address.Card(v.State().String())
}

// setback is a part of a job's story.
type setback struct {
	rawqueue.Setback
	Retried bool // after it has died
}

// Tries names the tries that have had the error.
func (s setback) Tries() string {
	switch s.Times {
	case 0:
		return "It failed"
	case 1:
		return fmt.Sprintf("Try %d failed", s.Try)
	}
	return fmt.Sprintf("Tries %d to %d failed", s.Try-s.Times+1, s.Try)
}

// Story returns the job's setbacks, the latest first.
func (v jobView) Story() (story []setback) {
	for i, s := range slices.Backward(v.Setbacks()) {
		isLast := i == len(v.Setbacks())-1
		story = append(story, setback{s, s.Died && (!isLast || v.Died.IsZero())})
	}
	return story
}

// Forgotten counts the failed tries before those of Story.
func (v jobView) Forgotten() int {
	setbacks := v.Setbacks()
	if len(setbacks) == 0 {
		return v.AllFailed()
	}
	return setbacks[0].Try - setbacks[0].Times
}
