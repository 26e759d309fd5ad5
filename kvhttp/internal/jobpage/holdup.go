package jobpage

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
	"github.com/hessonite/kv/kvhttp/internal/words"
)

// This file says why a job does not start, or does not end. It names a cause only if it has read it.

// dueGrace is how long a consumer may take to start a job before the page asks why.
const dueGrace = 5 * time.Second

// explainer has what one request has read of a queue's consumers.
type explainer struct {
	queue  rawqueue.Queue
	reader kv.Reader
	now    time.Time
	rawqueue.Intake
	silent int                            // consumers that do not answer; not in Intake
	usage  func() (rawqueue.Usage, error) // read when a job first needs it
}

func newExplainer(ctx context.Context, n *kv.Node, q rawqueue.Queue) (*explainer, error) {
	in, err := q.Intake(ctx, n)
	if err != nil {
		return nil, err
	}
	silent, err := rawqueue.NewProcesses(n).SilentConsumers(ctx, q)
	if err != nil {
		return nil, err
	}
	in.Consumers = max(in.Consumers-silent, 0)
	usage := sync.OnceValues(func() (rawqueue.Usage, error) { return q.Usage(ctx, n) })
	return &explainer{q, n.Reader(ctx), n.Now(), in, silent, usage}, nil
}

// standstill says why the queue starts no job at all, or returns "".
func (e *explainer) standstill() string {
	switch {
	case e.Paused:
		return "the queue is paused"
	case e.Consumers == 0:
		return "the queue has no consumer"
	}
	return ""
}

// holdup says why a waiting job does not start. It returns "" if the job only waits for the time
// that its producer has chosen, or has just become due.
func (e *explainer) holdup(j rawqueue.Job) (string, error) {
	if why := e.standstill(); why != "" {
		return why, nil
	}
	if j.UnknownFields != "" {
		return "it has fields that no running consumer knows (" + j.UnknownFields + ")", nil
	}
	if j.Blocked {
		return "another job has to end first", nil
	}
	if j.Due().After(e.now) {
		return e.pause(j), nil
	}
	waited := e.now.Sub(j.Due())
	if waited < dueGrace {
		return "", nil
	}
	usage, err := e.usage()
	if err != nil {
		return "", err
	}
	room := usage.RoomFor(j.Lane())
	switch {
	case room.IsLaneFull:
		return laneIsFull(room), nil
	case room.Workers == 1 && room.Free == 0:
		return "the queue's only worker is busy", nil
	case room.Workers > 1 && room.Free == 0:
		return "all " + words.Count(room.Workers, "worker") + " are busy", nil
	case room.Silent > waited:
		return "no consumer has renewed its lease for " + span(room.Silent), nil
	}
	return "no consumer has started it yet", nil
}

func laneIsFull(room rawqueue.Room) string {
	return "its lane has reached PerLane, with " + words.Count(room.InLane, "running job")
}

// holdupByLane says whether PerLane keeps a due job from starting, however short its wait has been.
func (e *explainer) holdupByLane(j rawqueue.Job) (string, error) {
	if j.Lane() == "" || j.Due().After(e.now) {
		return "", nil
	}
	usage, err := e.usage()
	if err != nil {
		return "", err
	}
	if room := usage.RoomFor(j.Lane()); room.IsLaneFull {
		return laneIsFull(room), nil
	}
	return "", nil
}

// pause says why a job that is not due waits again, or returns "" if it waits for the first time.
func (e *explainer) pause(j rawqueue.Job) string {
	again := relative(j.Due(), e.now)
	switch {
	case j.Snoozed:
		return "its handler has put it off, and it goes on " + again
	case j.Lost > 0:
		return fmt.Sprintf("it has lost its lease %s, and goes on %s", words.Count(j.Lost, "time"),
			again)
	case j.Failed > 0:
		return fmt.Sprintf("it has failed %s, and its next attempt is %s",
			words.Count(j.Failed, "time"), again)
	case j.WaitsAgain():
		return "a consumer has put it back, and it goes on " + again
	}
	return ""
}

// attempt is the state of a running job.
type attempt struct{ rawqueue.Attempt }

// Word says in short what the job is doing.
func (a attempt) Word() string {
	switch {
	case a.IsAbandoned:
		return "abandoned"
	case a.Silent > 0:
		return "silent"
	case a.IsOverdue:
		return "overdue"
	}
	return "running"
}

// Trouble says what is wrong with the attempt, or returns "".
func (a attempt) Trouble() string {
	switch {
	case a.IsAbandoned:
		return "its consumer's lease has expired, and another consumer has to take it back"
	case a.Silent > 0:
		return "its consumer has not renewed its lease for " + span(a.Silent)
	case a.IsOverdue:
		return "its handler still runs after the queue's Timeout, or after an hour without one"
	}
	return ""
}

// attempt returns the zero attempt for a job that does not run.
func (e *explainer) attempt(j rawqueue.Job) (attempt, error) {
	all, err := e.queue.Attempts(e.reader, e.now, j)
	return attempt{all[j.ID()]}, err
}

// markRows sets Attempt and IsHeld in some rows.
func (e *explainer) markRows(rows []row) error {
	var jobs []rawqueue.Job
	for _, row := range rows {
		jobs = append(jobs, row.Job)
	}
	all, err := e.queue.Attempts(e.reader, e.now, jobs...)
	if err != nil {
		return err
	}
	for i := range rows {
		rows[i].Attempt = attempt{all[rows[i].ID()]}
		rows[i].IsHeld, err = e.isHeld(rows[i].Job)
		if err != nil {
			return err
		}
	}
	return nil
}

// isHeld reports whether a job is the waiting run of a schedule that is held. Only schedules of
// Periodic can be, and those have no lane.
func (e *explainer) isHeld(j rawqueue.Job) (bool, error) {
	if j.Schedule == "" || j.Lane() != "" || j.State() != rawqueue.IsWaiting {
		return false, nil
	}
	p, _, err := e.queue.DueRun(e.reader, j.Schedule, e.now)
	return err == nil && p.IsHeld(j, e.now), err
}

// span words a time that has passed, in whole seconds.
func span(d time.Duration) string { return words.Duration(d.Truncate(time.Second).Seconds()) }
