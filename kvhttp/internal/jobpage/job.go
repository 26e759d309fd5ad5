package jobpage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/jsonvalue/jsonescape"
	"github.com/hessonite/kv/internal/rawqueue"
)

// job has what both a row and the page of a job show.
type job struct {
	rawqueue.Job
	Address address
	Attempt attempt // if it runs
	IsHeld  bool    // it is a run that will not start, because its schedule is held
}

// Event returns the word for Time.
func (j job) Event() string {
	state := j.State().String()
	return cmp.Or(map[string]string{"waiting": "due", "dead": "died"}[state], state)
}

// Tone returns a class of the style.
func (j job) Tone() string {
	if j.Attempt.Trouble() != "" {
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

// jobView is the page of one job.
type jobView struct {
	job
	Holdup string // why it does not start, if it waits
	IsDue  bool
	Series *schedule // nil unless it belongs to one that the store still has
	IsRun  bool      // it is the present run of Series, which goes on
	Twin   string    // the ID of the job into which a retry would merge it
}

// readJob fails with kv.ErrNotFound if no job has the ID.
func readJob(ctx context.Context, n *kv.Node, a address, id string) (*jobView, error) {
	q := a.queue()
	j, err := q.Get(n.Reader(ctx), id)
	if err != nil {
		return nil, err
	}
	e, err := newExplainer(ctx, n, q)
	if err != nil {
		return nil, err
	}
	v := &jobView{job: job{Job: j, Address: a.Home("")}}
	v.Attempt, err = e.attempt(j)
	if err != nil {
		return nil, err
	}
	if j.State() == rawqueue.IsWaiting {
		v.IsDue = !j.Due().After(e.now)
		v.Holdup, err = e.holdup(j)
		if err == nil && v.Holdup == "" {
			v.Holdup, err = e.holdupByLane(j)
		}
		if err != nil {
			return nil, err
		}
	}
	if j.Schedule != "" {
		return v, v.readSeries(e)
	}
	v.Twin, err = q.WaitingTwin(ctx, n, j)
	return v, err
}

func (v *jobView) readSeries(e *explainer) error {
	s, err := e.readSchedule(v.Address, v.Schedule)
	if err != nil || !s.Exists() {
		return err
	}
	v.Series, v.IsRun = &s, s.Job == v.ID() && !s.IsOff && !s.Stopped
	if s.Job == v.ID() && s.IsOff {
		v.Holdup, v.IsHeld = "its schedule is held", true
	}
	return nil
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

// Attempts names the attempts that have had the error.
func (s setback) Attempts() string {
	switch s.Times {
	case 0:
		return "It failed"
	case 1:
		return fmt.Sprintf("Attempt %d failed", s.Try)
	}
	return fmt.Sprintf("Attempts %d to %d failed", s.Try-s.Times+1, s.Try)
}

// Story returns the job's setbacks, the latest first.
func (v jobView) Story() (story []setback) {
	for i, s := range slices.Backward(v.Setbacks()) {
		isLast := i == len(v.Setbacks())-1
		story = append(story, setback{s, s.Died && (!isLast || v.Died.IsZero())})
	}
	return story
}

// Forgotten counts the failed attempts before those of Story.
func (v jobView) Forgotten() int {
	setbacks := v.Setbacks()
	if len(setbacks) == 0 {
		return v.AllFailed()
	}
	return setbacks[0].Try - setbacks[0].Times
}
