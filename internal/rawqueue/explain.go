package rawqueue

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// This file reads what explains a job to an operator: why it waits, since when it runs, and which
// other job stands for it.

// Intake is what decides whether a queue starts jobs at all.
type Intake struct {
	Paused    bool
	Consumers int
}

// Intake costs the same however long the queue is.
func (q Queue) Intake(ctx context.Context, n *kv.Node) (Intake, error) {
	f := q.newFigures(ctx, n)
	f.count(&f.Consumers, Consumers)
	f.readCounters()
	return Intake{f.Paused, f.Consumers}, f.err
}

// Began returns when a running job was claimed. It is zero for other jobs, and for those of a
// consumer of v0.7.
func (j Job) Began() time.Time {
	if j.State() != IsRunning {
		return time.Time{}
	}
	return ClaimOf(j.QueueKey).began()
}

// Overdue returns the IDs of those jobs that run, and have been marked as overdue.
func (q Queue) Overdue(r kv.Reader, jobs ...Job) (map[string]bool, error) {
	var marks [][]byte
	for _, j := range jobs {
		if j.State() == IsRunning {
			marks = append(marks, q.OverdueKey(j.QueueKey))
		}
	}
	if marks == nil {
		return nil, nil
	}
	items, err := r.GetMany(marks)
	ids := map[string]bool{}
	for i, it := range items {
		if it.Exists() {
			ids[IDOf(string(marks[i]))] = true
		}
	}
	return ids, err
}

// SeriesOf returns the series of a job, and reports whether the job is its present run.
func (q Queue) SeriesOf(r kv.Reader, j Job) (p Series, isRun bool, err error) {
	p, err = q.series(r, j.Schedule)
	return p, p.Job == j.ID(), err
}

// WaitingTwin returns the ID of the job into which Retry would merge a dead one, or "".
func (q Queue) WaitingTwin(ctx context.Context, n *kv.Node, j Job) (id string, _ error) {
	if len(j.Coalesce) == 0 || j.State() != IsDead {
		return "", nil
	}
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		twin, err := q.waitingTwin(tx, j)
		id = twin.ID()
		return err
	})
	return id, err
}

// The error of a job that Retry has merged begins with these, around the ID of its twin.
const mergedInto, mergedAfter = "merged into the job ", ", after: "

// MergedInto returns the ID of the job into which Retry has merged this one, or "".
func (j Job) MergedInto() string {
	rest, merged := strings.CutPrefix(j.Error, mergedInto)
	id, _, _ := strings.Cut(rest, mergedAfter)
	if !merged || j.State() != IsCancelled || !isID(id) {
		return ""
	}
	return id
}

// Find is Get, but returns the zero Job if there is none.
func (q Queue) Find(r kv.Reader, id string) (Job, error) {
	j, err := q.Get(r, id)
	if errors.Is(err, kv.ErrNotFound) {
		return Job{}, nil
	}
	return j, err
}
