package rawqueue

import (
	"iter"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Get returns the job with an ID, or its record, or kv.ErrNotFound.
func (q Queue) Get(r kv.Reader, id string) (j Job, err error) {
	tries := 3 // reads that are not of one moment may miss a job that is just being moved
	switch r := r.(type) {
	case *kv.Tx:
		if j, err = q.finished(r, id); err == nil && j.State() == 0 {
			j, err = q.find(r, id)
		}
		tries = 0
	case *kv.ReadTx:
		tries = 1
	}
	for ; tries > 0 && isID(id) && err == nil && j.State() == 0; tries-- {
		if j, err = q.lookIn(r, r, id); err == nil && j.State() == 0 {
			j, err = q.finished(r, id)
		}
	}
	return existing(j, err)
}

// existing turns the zero Job into kv.ErrNotFound.
func existing(j Job, err error) (Job, error) {
	if err == nil && j.State() == 0 {
		err = kv.ErrNotFound
	}
	return j, err
}

// Filter selects jobs.
type Filter struct {
	State    State // 0 means any, but a finished one only with Finished
	Finished bool
	Failing  bool // only jobs with a failed try
	Lane     Lane // "" means any
}

// Kinds returns what the queue keys of the jobs begin with, in order.
func (f Filter) Kinds() (found []string) {
	for _, k := range kinds {
		switch {
		case f.State != 0 && f.State != k.state:
		case f.State == 0 && k.state.IsFinished() && !f.Finished:
		case f.Lane == "" || k.prefix == newDead || k.state.IsFinished():
			found = append(found, k.prefix)
		case k.prefix == laneWaiting || k.prefix == laneRunning:
			found = append(found, f.Lane.in(k.prefix))
		}
	}
	return found
}

// MayHaveLanes reports whether jobs with a lane can be in one of the Kinds of a Filter without one.
func MayHaveLanes(kind string) bool {
	return kind == newDead || kind == laneWaiting || kind == laneRunning ||
		StateOf(kind).IsFinished()
}

// Accepts reports whether the filter selects a job of its Kinds.
func (f Filter) Accepts(j Job) bool {
	return (!f.Failing || j.Failed > 0) && (f.Lane == "" || f.Lane == j.Lane())
}

// List yields jobs in the order of their queue keys, from behind after on. Finished jobs come in
// the reverse order, so the newest is the first. An error is the last thing that it yields.
func (q Queue) List(r kv.Reader, f Filter, after string) iter.Seq2[Job, error] {
	after = after[:min(len(after), maxQueueKey)]
	return func(yield func(Job, error) bool) {
		for _, kind := range f.Kinds() {
			if isBehind(after, kind) {
				continue
			}
			var opts []kv.ScanOption
			if strings.HasPrefix(after, kind) {
				opts = append(opts, kv.After(q.Key(after)))
			}
			if StateOf(kind).IsFinished() {
				if opts = append(opts, kv.Reverse()); f.Lane != "" {
					opts = append(opts, kv.InSlot(cluster.KeySlot([]byte(f.Lane))))
				}
			}
			for j, err := range q.scan(r, kind, opts...) {
				if (err != nil || f.Accepts(j)) && !yield(j, err) || err != nil {
					return
				}
			}
		}
	}
}

// isBehind reports whether a queue key sorts behind all queue keys of a kind.
func isBehind(qkey, kind string) bool { return qkey > kind && !strings.HasPrefix(qkey, kind) }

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

// DeadJobs yields the dead jobs in the order of their IDs, from behind after on. An error is the
// last thing that it yields.
func (q Queue) DeadJobs(r kv.Reader, after string) iter.Seq2[Job, error] {
	if after != "" {
		after = "{" + after[:min(len(after), maxID)] + "}"
	}
	return func(yield func(Job, error) bool) {
		next, stop := iter.Pull2(q.scan(r, newDead, kv.After(q.Key(newDead+after))))
		defer stop()
		other, failure, more := next()
		// upTo yields the jobs of the new kind that come first. Without a job, that is all.
		upTo := func(j Job) bool {
			for ; more && (j.State() == 0 || other.ID() < j.ID()); other, failure, more = next() {
				if !yield(other, failure) || failure != nil {
					return false
				}
			}
			return true
		}
		for j, err := range q.scan(r, dead, kv.After(q.Key(dead+after))) {
			if err == nil && !upTo(j) || !yield(j, err) || err != nil {
				return
			}
		}
		upTo(Job{})
	}
}
