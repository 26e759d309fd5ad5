package rawqueue

import (
	"context"
	"maps"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue/periodic"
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
	HeldSchedules, Incompatible              int
}

// figures reads one figure after the other, up to the first error.
type figures struct {
	Stats
	q     Queue
	ctx   context.Context
	n     *kv.Node
	now   time.Time
	err   error
	lanes map[Lane]int    // their due jobs
	late  map[Lane]string // the queue key of a job that has been due for more than LongWait

	allPaused bool // the key AllPaused exists
}

func (q Queue) newFigures(ctx context.Context, n *kv.Node) *figures {
	return &figures{q: q, ctx: ctx, n: n, now: n.Now(), lanes: map[Lane]int{},
		late: map[Lane]string{}}
}

// count adds the number of the queue keys that begin with kind.
func (f *figures) count(into *int, kind string, opts ...kv.ScanOption) {
	if f.err == nil && *into < MaxCount {
		var count int
		count, f.err = f.n.Count(f.ctx, f.q.Key(kind), append(opts, kv.Limit(MaxCount-*into))...)
		*into += count
		f.Capped = f.Capped || *into >= MaxCount
	}
}

// each calls visit with the first entries whose queue keys begin with kind, until it returns false.
func (f *figures) each(kind string, visit func(kv.Item) bool, opts ...kv.ScanOption) {
	if f.err != nil {
		return
	}
	for it, err := range f.n.Reader(f.ctx).Scan(f.q.Key(kind), opts...) {
		f.err = err
		if err != nil || !visit(it) {
			return
		}
	}
}

// waited returns how long a job has been due. One that was put for a time in the past has waited
// only since it was put, which its ID tells.
func (f *figures) waited(qkey string) time.Duration {
	waited := f.now.Sub(DueOf(qkey))
	if sincePut := f.now.Sub(firstDue(IDOf(qkey))); sincePut >= 0 { // else RunNow has moved it
		waited = min(waited, sincePut)
	}
	return waited
}

// noteWaiting raises OldestDue for a job, and keeps the job of its lane that has waited longest.
func (f *figures) noteWaiting(qkey string) {
	waited := f.waited(qkey)
	f.OldestDue = max(f.OldestDue, waited)
	if waited > LongWait {
		if l := LaneAt(qkey); f.late[l] == "" || waited > f.waited(f.late[l]) {
			f.late[l] = qkey
		}
	}
}

// The bounds of walkLanes: the keys of one scan, and how many scans it makes after MaxCount keys.
const minPage, maxPage, maxSkips = 8, 1024, 1000

// walkLanes reads the waiting jobs of all lanes. Their keys sort by the lane first, so no range
// holds just the due ones. It reads the first exact keys without a gap. Then it skips the rest of a
// lane at the end of each scan, so that the many jobs of one lane hide no other's.
func (f *figures) walkLanes(exact int) {
	after := ""
	size := maxPage
	skips := 0
	for read := 0; f.err == nil && skips < maxSkips && read < exact+MaxCount; {
		var page []string
		page, f.err = f.lanePage(after, size, exact == 0)
		lanes, lane := 0, ""
		for _, qkey := range page {
			if prefix := lanePrefix(qkey); prefix != lane {
				lanes, lane = lanes+1, prefix
			}
			if DueOf(qkey).After(f.now) {
				f.Scheduled = min(f.Scheduled+1, MaxCount)
			} else {
				f.Due = min(f.Due+1, MaxCount)
				f.lanes[LaneAt(qkey)]++
				f.noteWaiting(qkey)
			}
		}
		read += len(page)
		f.Capped = f.Capped || max(read, f.Due, f.Scheduled) >= MaxCount
		if len(page) < size {
			return
		}
		after = page[size-1]
		if read >= exact {
			after = max(after, lane+"\xff")
			size = min(minPage*lanes, maxPage)
			skips++
		}
	}
}

// lanePage returns the queue keys of the next waiting jobs in lanes. Those of one lane come together
// in either order. A sorted scan finds the next lane at once, but looks up each key of a short lane
// by itself. That takes seconds for the schedules of 100,000 tenants.
func (f *figures) lanePage(after string, size int, sorted bool) (page []string, _ error) {
	opts := []kv.ScanOption{kv.KeysOnly(), kv.Limit(size)}
	if after != "" {
		opts = append(opts, kv.After(f.q.Key(after)))
	}
	if sorted {
		opts = append(opts, kv.Sorted())
	}
	for it, err := range f.n.Scan(f.ctx, f.q.Key(laneWaiting), opts...) {
		if err != nil {
			return nil, err
		}
		page = append(page, f.q.QueueKey(it.Key))
	}
	return page, nil
}

// lanePrefix returns what the queue keys of a lane's waiting jobs begin with, given one of them.
func lanePrefix(qkey string) string { return qkey[:strings.IndexByte(qkey, '}')+1] }

// A step reads some figures, and needs no others.
type step func(*figures)

// troubleSteps read the figures that cost little however long the queue is.
func troubleSteps() []step {
	steps := []step{
		func(f *figures) { f.count(&f.Consumers, Consumers) },
		func(f *figures) { f.count(&f.Failing, failing) },
		func(f *figures) { f.count(&f.Overdue, overdue) },
		func(f *figures) { f.count(&f.Incompatible, incompatible) },
		(*figures).readCounters,
	}
	for _, line := range TimeOrdered {
		steps = append(steps, func(f *figures) { f.readOldest(line) })
	}
	return steps
}

// readTrouble takes these steps one after the other.
func (f *figures) readTrouble() {
	for _, read := range troubleSteps() {
		read(f)
	}
}

func (f *figures) readOldest(line string) {
	f.each(line, func(it kv.Item) bool {
		qkey := f.q.QueueKey(it.Key)
		f.noteWaiting(qkey)
		return f.now.Sub(DueOf(qkey)) > f.OldestDue+time.Millisecond
	}, kv.KeysOnly(), kv.Limit(sample))
}

func (f *figures) readCounters() {
	if f.err != nil {
		return
	}
	keys := append(f.q.keys([]string{failures, losses, Paused}), []byte(AllPaused))
	items, err := f.n.GetMany(f.ctx, keys)
	f.err = err
	if err == nil {
		f.Failures, _ = strconv.ParseInt(string(items[0].Value), 10, 64)
		f.Losses, _ = strconv.ParseInt(string(items[1].Value), 10, 64)
		f.allPaused = items[3].Exists()
		f.Paused = items[2].Exists() || f.allPaused
	}
}

// countSteps count the jobs in each state.
func (q Queue) countSteps(now time.Time) (steps []step) {
	for _, k := range kinds {
		notDue := q.Key(k.prefix + dueText(now.Add(time.Microsecond)))
		switch {
		case k.prefix == laneWaiting:
			steps = append(steps, func(f *figures) { f.walkLanes(MaxCount) })
		case k.state == IsWaiting:
			steps = append(steps,
				func(f *figures) { f.count(&f.Due, k.prefix, kv.Between(nil, notDue)) },
				func(f *figures) { f.count(&f.Scheduled, k.prefix, kv.Between(notDue, nil)) })
		case k.state == IsRunning:
			steps = append(steps, func(f *figures) { f.count(&f.Running, k.prefix) })
		case k.state == IsDead:
			steps = append(steps, func(f *figures) { f.count(&f.Dead, k.prefix) })
		}
	}
	return steps
}

// Stats reads the figures of the queue, all at once. It also returns how many of the due jobs each
// lane has.
func (q Queue) Stats(ctx context.Context, n *kv.Node) (Stats, map[Lane]int, error) {
	all := q.newFigures(ctx, n)
	steps := append(q.countSteps(all.now), troubleSteps()...)
	parts := make([]*figures, len(steps))
	reading, ctx := errgroup.WithContext(ctx)
	for i, read := range steps {
		f := q.newFigures(ctx, n)
		f.now = all.now
		parts[i] = f
		reading.Go(func() error {
			read(f)
			return f.err
		})
	}
	var declared map[SeriesName]periodic.Declaration
	reading.Go(func() (err error) {
		declared, err = q.Declarations(n.Reader(ctx))
		return err
	})
	if err := reading.Wait(); err != nil {
		return Stats{}, nil, err
	}
	var oldestInLanes time.Duration
	for _, f := range parts {
		all.add(f.Stats)
		maps.Copy(all.lanes, f.lanes)
		if len(f.lanes) > 0 {
			oldestInLanes = f.OldestDue
		}
	}
	all.leaveOutHeld(declared)
	all.HeldSchedules = len(all.latelyHeld(declared))
	if all.err != nil {
		return Stats{}, nil, all.err
	}
	all.OldestDue = max(all.OldestDue, oldestInLanes)
	return all.Stats, all.lanes, nil
}

func (s *Stats) add(part Stats) {
	s.Due = min(s.Due+part.Due, MaxCount)
	s.Scheduled = min(s.Scheduled+part.Scheduled, MaxCount)
	s.Running = min(s.Running+part.Running, MaxCount)
	s.Dead = min(s.Dead+part.Dead, MaxCount)
	s.Consumers += part.Consumers
	s.OldestDue = max(s.OldestDue, part.OldestDue)
	s.Failures += part.Failures
	s.Losses += part.Losses
	s.Failing += part.Failing
	s.Overdue += part.Overdue
	s.Incompatible += part.Incompatible
	s.Capped = s.Capped || part.Capped || max(s.Due, s.Scheduled, s.Running, s.Dead) == MaxCount
	s.Paused = s.Paused || part.Paused
}
