package rawqueue

import (
	"context"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Stats has the fields of kvqueue.Stats.
type Stats struct {
	Due, Scheduled, Running, Dead, Consumers int
	OldestDue                                time.Duration
	Failures, Losses                         int64
}

// Stats reads the figures of the queue, one after the other.
func (q Queue) Stats(ctx context.Context, n *kv.Node) (s Stats, err error) {
	count := func(into *int, kind string, opts ...kv.ScanOption) {
		if err == nil {
			*into, err = n.Count(ctx, q.Key(kind), opts...)
		}
	}
	now := n.Now()
	notDue := q.Key(Waiting + dueText(now.Add(time.Microsecond)))
	count(&s.Due, Waiting, kv.Between(nil, notDue))
	count(&s.Scheduled, Waiting, kv.Between(notDue, nil))
	count(&s.Running, Running)
	count(&s.Dead, Dead)
	if count(&s.Consumers, Consumers); err != nil {
		return Stats{}, err
	}
	for it, err := range n.Reader(ctx).Scan(q.Key(Waiting), kv.KeysOnly(), kv.Limit(1)) {
		if err != nil {
			return Stats{}, err
		}
		s.OldestDue = max(0, now.Sub(DueOf(q.Place(it.Key))))
	}
	counters, err := n.GetMany(ctx, q.keys([]string{failures, losses}))
	if err != nil {
		return Stats{}, err
	}
	s.Failures, _ = strconv.ParseInt(string(counters[0].Value), 10, 64)
	s.Losses, _ = strconv.ParseInt(string(counters[1].Value), 10, 64)
	return s, nil
}
