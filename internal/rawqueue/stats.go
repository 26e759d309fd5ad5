package rawqueue

import (
	"context"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// MaxCount is where Stats stops counting, so that a long queue does not make it slow.
const MaxCount = 100_000

// sample is how many keys a figure reads that is not a count.
const sample = 256

// Stats has the fields of kvqueue.Stats.
type Stats struct {
	Due, Scheduled, Running, Dead, Consumers int
	OldestDue                                time.Duration
	Failures, Losses                         int64
	Failing, Overdue                         int
	Capped, Paused                           bool
}

// figures reads one figure after the other, up to the first error.
type figures struct {
	Stats
	q     Queue
	ctx   context.Context
	n     *kv.Node
	now   time.Time
	err   error
	lanes map[Lane]int // their due jobs
}

// count adds the number of the places that begin with kind.
func (f *figures) count(into *int, kind string, opts ...kv.ScanOption) {
	if f.err == nil && *into < MaxCount {
		var count int
		count, f.err = f.n.Count(f.ctx, f.q.Key(kind), append(opts, kv.Limit(MaxCount-*into))...)
		*into += count
		f.Capped = f.Capped || *into >= MaxCount
	}
}

// each calls visit with the first entries whose places begin with kind, until it returns false.
func (f *figures) each(kind string, visit func(kv.Item) bool, opts ...kv.ScanOption) {
	if f.err != nil {
		return
	}
	for it, err := range f.n.Reader(f.ctx).Scan(f.q.Key(kind), opts...) {
		if f.err = err; err != nil || !visit(it) {
			return
		}
	}
}

// noteWaiting raises OldestDue for a job. One that was put for a time in the past has waited only
// since it was put, which its ID tells.
func (f *figures) noteWaiting(place string) {
	waited := f.now.Sub(DueOf(place))
	if sincePut := f.now.Sub(firstDue(IDOf(place))); sincePut >= 0 { // else RunNow has moved it
		waited = min(waited, sincePut)
	}
	f.OldestDue = max(f.OldestDue, waited)
}

// countLanes counts the waiting jobs of all lanes. Their keys sort by the lane first, so it has to
// read them.
func (f *figures) countLanes() {
	count := 0
	f.each(laneWaiting, func(it kv.Item) bool {
		place, into := f.q.Place(it.Key), &f.Scheduled
		if !DueOf(place).After(f.now) {
			into = &f.Due
			f.lanes[LaneAt(place)]++
			f.noteWaiting(place)
		}
		*into, count = min(*into+1, MaxCount), count+1
		return true
	}, kv.KeysOnly(), kv.Limit(MaxCount))
	f.Capped = f.Capped || max(count, f.Due, f.Scheduled) >= MaxCount
}

// readTrouble reads the figures that cost little however long the queue is.
func (f *figures) readTrouble() {
	f.count(&f.Consumers, Consumers)
	f.count(&f.Failing, failing)
	f.count(&f.Overdue, overdue)
	for _, line := range Lines {
		f.each(line, func(it kv.Item) bool {
			place := f.q.Place(it.Key)
			f.noteWaiting(place)
			return f.now.Sub(DueOf(place)) > f.OldestDue+time.Millisecond
		}, kv.KeysOnly(), kv.Limit(sample))
	}
	f.each(laneWaiting, func(it kv.Item) bool {
		f.noteWaiting(f.q.Place(it.Key))
		return true
	}, kv.KeysOnly(), kv.Limit(sample))
	if f.err != nil {
		return
	}
	items, err := f.n.GetMany(f.ctx, f.q.keys([]string{failures, losses, Paused}))
	if f.err = err; err == nil {
		f.Failures, _ = strconv.ParseInt(string(items[0].Value), 10, 64)
		f.Losses, _ = strconv.ParseInt(string(items[1].Value), 10, 64)
		f.Paused = items[2].Exists()
	}
}

// Stats reads the figures of the queue. It also returns how many of the due jobs each lane has.
func (q Queue) Stats(ctx context.Context, n *kv.Node) (Stats, map[Lane]int, error) {
	f := figures{q: q, ctx: ctx, n: n, now: n.Now(), lanes: map[Lane]int{}}
	for _, k := range kinds {
		switch k.state {
		case IsWaiting:
			if k.prefix == laneWaiting {
				f.countLanes()
				continue
			}
			notDue := q.Key(k.prefix + dueText(f.now.Add(time.Microsecond)))
			f.count(&f.Due, k.prefix, kv.Between(nil, notDue))
			f.count(&f.Scheduled, k.prefix, kv.Between(notDue, nil))
		case IsRunning:
			f.count(&f.Running, k.prefix)
		case IsDead:
			f.count(&f.Dead, k.prefix)
		}
	}
	if f.readTrouble(); f.err != nil {
		return Stats{}, nil, f.err
	}
	return f.Stats, f.lanes, nil
}
