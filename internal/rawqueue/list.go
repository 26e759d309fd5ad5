package rawqueue

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// An error is the last thing that each sequence in this file yields.

// List yields the jobs of a filter in the order of its Kinds, from behind the queue key after on.
// Finished jobs come with the newest first.
func (q Queue) List(r kv.Reader, f Filter, after string) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		s := q.Select(f)
		for j, err := range s.Candidates(r, after) {
			if (err != nil || s.Match(j) != NoMatch) && !yield(j, err) {
				return
			}
		}
	}
}

// Candidates yields all jobs that List reads, for callers that bound their work.
func (s Selection) Candidates(r kv.Reader, after string) iter.Seq2[Job, error] {
	after = after[:min(len(after), maxQueueKey)]
	return func(yield func(Job, error) bool) {
		for _, kind := range s.f.Kinds() {
			if isBehind(after, kind) {
				continue
			}
			var opts []kv.ScanOption
			if strings.HasPrefix(after, kind) {
				opts = append(opts, kv.After(s.q.Key(after)))
			}
			for j, err := range s.scan(r, kind, opts...) {
				if !yield(j, err) || err != nil {
					return
				}
			}
		}
	}
}

// isBehind reports whether a queue key sorts behind all queue keys of a kind.
func isBehind(qkey, kind string) bool { return qkey > kind && !strings.HasPrefix(qkey, kind) }

// scan yields the candidates of one kind. The records of a lane have no common prefix, but a slot.
func (s Selection) scan(r kv.Reader, kind string, opts ...kv.ScanOption) iter.Seq2[Job, error] {
	backwards := IsListedBackwards(kind)
	if backwards {
		opts = append(opts, kv.Reverse())
	}
	if s.lanes == nil || !StateOf(kind).IsFinished() {
		return s.q.scan(r, kind, opts...)
	}
	all := func(func(Job, error) bool) {}
	for _, slot := range slotsOf(s.lanes) {
		one := s.q.scan(r, kind, append(slices.Clip(opts), kv.InSlot(slot))...)
		all = merged(all, one, func(a, b Job) bool { return a.QueueKey < b.QueueKey != backwards })
	}
	return all
}

func slotsOf(lanes []Lane) (slots []cluster.Slot) {
	for _, l := range lanes {
		slots = append(slots, cluster.KeySlot([]byte(l)))
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

// scan yields the jobs of one kind.
func (q Queue) scan(r kv.Reader, kind string, opts ...kv.ScanOption) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		for it, err := range r.Scan(q.Key(kind), opts...) {
			if err != nil {
				yield(Job{}, err)
				return
			} else if !yield(JobAt(q.QueueKey(it.Key), it.Value), nil) {
				return
			}
		}
	}
}

// merged makes one sequence of two that are in the order of less.
func merged(a, b iter.Seq2[Job, error], less func(a, b Job) bool) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		next, stop := iter.Pull2(a)
		defer stop()
		other, failure, more := next()
		// upTo yields the jobs of a that come first. Without a job, that is all.
		upTo := func(j Job) bool {
			for more && (failure != nil || j.State() == 0 || less(other, j)) {
				if !yield(other, failure) || failure != nil {
					return false
				}
				other, failure, more = next()
			}
			return true
		}
		for j, err := range b {
			if err == nil && !upTo(j) || !yield(j, err) || err != nil {
				return
			}
		}
		upTo(Job{})
	}
}

// DeadJobs yields the dead jobs in the order of their IDs, from behind after on.
func (q Queue) DeadJobs(r kv.Reader, after string) iter.Seq2[Job, error] {
	if after != "" {
		after = "{" + after[:min(len(after), maxID)] + "}"
	}
	return merged(q.scan(r, newDead, kv.After(q.Key(newDead+after))),
		q.scan(r, dead, kv.After(q.Key(dead+after))),
		func(a, b Job) bool { return a.ID() < b.ID() })
}

// FailingCandidates yields the jobs in the selection's lanes that have the mark of a failing one,
// from behind the job with the ID after on. It takes a request or two for each, but unlike
// Candidates it reads no backlog. For a mark without a job, it yields one with only an ID.
func (s Selection) FailingCandidates(r kv.Reader, after string) iter.Seq2[Job, error] {
	from := failing
	if isID(after) {
		from = failingKey(after)
	}
	return func(yield func(Job, error) bool) {
		for _, marks := range inLanes(failing, s.lanes) {
			if isBehind(from, marks) {
				continue
			}
			behind := kv.After(s.q.Key(max(from, marks)))
			for it, err := range r.Scan(s.q.Key(marks), behind, kv.KeysOnly()) {
				var j Job
				if err == nil {
					j, err = s.q.lookIn(r, r, IDOf(s.q.QueueKey(it.Key)))
				}
				if err == nil && j.State() == 0 {
					j.QueueKey = s.q.QueueKey(it.Key)
				}
				if !yield(j, err) || err != nil {
					return
				}
			}
		}
	}
}

// Count counts the jobs in the selection's lanes and states by their keys, so it ignores an error
// group and a text. It counts failing jobs by their marks. It stops after MaxCount keys, and then
// reports that there may be more.
func (s Selection) Count(ctx context.Context, n *kv.Node) (count int, more bool, _ error) {
	prefixes := s.f.Kinds()
	if s.f.Tab() == TabFailing {
		prefixes = inLanes(failing, s.lanes)
	}
	read := 0
	for _, prefix := range prefixes {
		limit := kv.Limit(MaxCount - read)
		if s.lanes == nil || strings.HasSuffix(prefix, "}/") {
			keys, err := n.Count(ctx, s.q.Key(prefix), limit)
			if err != nil {
				return 0, false, err
			}
			count, read = count+keys, read+keys
		} else {
			for j, err := range s.scan(n.Reader(ctx), prefix, limit, kv.KeysOnly()) {
				if err != nil {
					return 0, false, err
				} else if s.hasLane(j.ID()) {
					count++
				}
				read++
			}
		}
		if read >= MaxCount {
			return count, true, nil
		}
	}
	return count, false, nil
}

// Schedules yields the periodic jobs in the selection's lanes that are not stopped.
func (s Selection) Schedules(r kv.Reader) iter.Seq2[Series, error] {
	return func(yield func(Series, error) bool) {
		for p, err := range s.SchedulesAndStopped(r) {
			if !p.Stopped && !yield(p, err) {
				return
			}
		}
	}
}

// SchedulesAndStopped also yields the stopped ones that the store still has.
func (s Selection) SchedulesAndStopped(r kv.Reader) iter.Seq2[Series, error] {
	scans := [][]kv.ScanOption{nil}
	if s.lanes != nil {
		var tags []Lane // those of the series' names, which differ for a lane that is not UTF-8
		for _, l := range s.lanes {
			tags = append(tags, l, Lane(forJSON(string(l))))
		}
		scans = nil
		for _, slot := range slotsOf(tags) {
			scans = append(scans, []kv.ScanOption{kv.InSlot(slot)})
		}
	}
	return func(yield func(Series, error) bool) {
		for _, opts := range scans {
			for p, err := range s.q.seriesAfter(r, "", opts...) {
				if err != nil {
					yield(Series{}, err)
					return
				}
				isOurs := s.lanes == nil || slices.Contains(s.lanes, p.Name.Lane())
				if isOurs && p.Exists() && !yield(p, nil) {
					return
				}
			}
		}
	}
}
