package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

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
	if err != nil {
		return admin.QueueReport{}, err
	}
	report := admin.QueueReport{Name: q.Name(), Due: s.Due, Scheduled: s.Scheduled,
		Running: s.Running, Failing: s.Failing, Overdue: s.Overdue, Dead: s.Dead,
		Consumers: s.Consumers, OldestDueSeconds: s.OldestDue.Seconds(), Paused: s.Paused,
		Capped: s.Capped, HeldSchedules: s.HeldSchedules, Incompatible: s.Incompatible}
	sorted := slices.SortedFunc(maps.Keys(lanes), func(a, b rawqueue.Lane) int {
		return cmp.Or(lanes[b]-lanes[a], cmp.Compare(a, b))
	})
	for _, l := range sorted[:min(len(sorted), longestLanes)] {
		report.LongestLanes = append(report.LongestLanes,
			admin.LaneReport{Name: l.Name(), Due: lanes[l]})
	}
	return report, nil
}
