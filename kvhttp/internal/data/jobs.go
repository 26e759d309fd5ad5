package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

// jobAction changes the job with an ID. keep is for the record of a job that it ends.
type jobAction func(q rawqueue.Queue, tx *kv.Tx, id string, keep time.Duration) error

// jobActions are the writes that go through package rawqueue.
var jobActions = map[admin.Action]jobAction{
	admin.Retry: rawqueue.Queue.Retry, admin.Cancel: rawqueue.Queue.Cancel,
	admin.RunNow: func(q rawqueue.Queue, tx *kv.Tx, id string, _ time.Duration) error {
		return q.RunNow(tx, id)
	},
	admin.Pause: pausing(true), admin.Resume: pausing(false),
}

func pausing(paused bool) jobAction {
	return func(q rawqueue.Queue, tx *kv.Tx, _ string, _ time.Duration) error {
		q.Pause(tx, paused)
		return nil
	}
}

// steerAll keeps no records of cancelled jobs in a full store, so that cancelling frees space.
func (w *writing) steerAll(ctx context.Context) (err error) {
	for _, keep := range []time.Duration{rawqueue.KeepAsPut, 0} {
		err = w.inSteps(ctx, w.List, func(tx *kv.Tx, e admin.Entry, s *step) error {
			return w.steer(tx, e, s, keep)
		})
		if !errors.Is(err, kv.ErrFull) {
			break
		}
	}
	return err
}

// steer does one of the jobActions. A job that is not there does not count as done.
func (w *writing) steer(tx *kv.Tx, e admin.Entry, s *step, keep time.Duration) error {
	q, qkey := rawqueue.Locate(e.Key)
	if q == "" {
		return fmt.Errorf("%w: %.200q is not the key of a queue", kv.ErrInvalid, e.Key)
	}
	err := jobActions[w.Action](q, tx, rawqueue.IDOf(qkey), keep)
	if err == nil {
		s.Done++
	} else if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return err
}

// Job answers a query with the job that its key names, at the key that the job has now.
func Job(ctx context.Context, n *kv.Node, query admin.Query, send Send) error {
	q, qkey := rawqueue.Locate(query.Key)
	if q == "" {
		return fmt.Errorf("%w: %.200q is not the key of a queue", kv.ErrInvalid, query.Key)
	}
	var page admin.Page
	err := n.ReadTransact(ctx, func(tx *kv.ReadTx) error {
		j, err := q.Get(tx, rawqueue.IDOf(qkey))
		if err == nil {
			page.List = []admin.Entry{{Key: q.Key(j.QueueKey)}}
			page.List[0].Value, err = tx.Get(page.List[0].Key)
		}
		return err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return send(page)
}

// Queues returns the figures of all queues.
func Queues(ctx context.Context, n *kv.Node) ([]admin.QueueReport, error) {
	all := []admin.QueueReport{}
	for q, err := range rawqueue.All(n.Reader(ctx)) {
		var report admin.QueueReport
		if err == nil {
			report, err = Queue(ctx, n, q)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, report)
	}
	return all, nil
}

// longestLanes is how many lanes a report names.
const longestLanes = 5

// Queue returns the figures of one queue.
func Queue(ctx context.Context, n *kv.Node, q rawqueue.Queue) (admin.QueueReport, error) {
	s, lanes, err := q.Stats(ctx, n)
	report := admin.QueueReport{Name: q.Name(), Due: s.Due, Scheduled: s.Scheduled,
		Running: s.Running, Failing: s.Failing, Overdue: s.Overdue, Dead: s.Dead,
		Consumers: s.Consumers, OldestDueSeconds: s.OldestDue.Seconds(), Paused: s.Paused,
		Capped: s.Capped}
	sorted := slices.SortedFunc(maps.Keys(lanes), func(a, b rawqueue.Lane) int {
		return cmp.Or(lanes[b]-lanes[a], cmp.Compare(a, b))
	})
	for _, l := range sorted[:min(len(sorted), longestLanes)] {
		report.LongestLanes = append(report.LongestLanes,
			admin.LaneReport{Name: l.Text(), Due: lanes[l], Tag: string(l)})
	}
	return report, err
}
