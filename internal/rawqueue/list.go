package rawqueue

import (
	"iter"
	"strings"

	"github.com/hessonite/kv"
)

// Get returns the job with an ID, or kv.ErrNotFound.
func (q Queue) Get(r kv.Reader, id string) (j Job, err error) {
	tries := 3 // reads that are not of one moment may miss a job that is just being moved
	switch r := r.(type) {
	case *kv.Tx:
		j, err = q.find(r, id)
		tries = 0
	case *kv.ReadTx:
		tries = 1
	}
	for ; tries > 0 && isID(id) && err == nil && j.State() == 0; tries-- {
		j, err = q.lookIn(r, r, id)
	}
	if err == nil && j.State() == 0 {
		err = kv.ErrNotFound
	}
	return j, err
}

// Filter selects jobs.
type Filter struct {
	State   State // 0 means any
	Failing bool  // only jobs with a failed try
	Lane    Lane  // "" means any
}

// Kinds returns what the places of the jobs begin with, in order.
func (f Filter) Kinds() (found []string) {
	for _, k := range kinds {
		switch {
		case f.State != 0 && f.State != k.state:
		case f.Lane == "" || k.prefix == newDead:
			found = append(found, k.prefix)
		case k.prefix == laneWaiting || k.prefix == laneRunning:
			found = append(found, f.Lane.in(k.prefix))
		}
	}
	return found
}

// MayHaveLanes reports whether jobs with a lane can be in one of the Kinds of a Filter without one.
func MayHaveLanes(kind string) bool {
	return kind == newDead || kind == laneWaiting || kind == laneRunning
}

// Accepts reports whether the filter selects a job of its Kinds.
func (f Filter) Accepts(j Job) bool {
	return (!f.Failing || j.Failed > 0) && (f.Lane == "" || f.Lane == j.Lane())
}

// List yields jobs in the order of their places, from behind after on. An error is the last thing
// that it yields.
func (q Queue) List(r kv.Reader, f Filter, after string) iter.Seq2[Job, error] {
	after = after[:min(len(after), maxPlace)]
	return func(yield func(Job, error) bool) {
		for _, kind := range f.Kinds() {
			if isBehind(after, kind) {
				continue
			}
			for j, err := range q.scan(r, kind, max(kind, after)) {
				if (err != nil || f.Accepts(j)) && !yield(j, err) || err != nil {
					return
				}
			}
		}
	}
}

// isBehind reports whether a place sorts behind all places of a kind.
func isBehind(place, kind string) bool { return place > kind && !strings.HasPrefix(place, kind) }

// scan yields the jobs of one kind behind a place.
func (q Queue) scan(r kv.Reader, kind, after string) iter.Seq2[Job, error] {
	return func(yield func(Job, error) bool) {
		for it, err := range r.Scan(q.Key(kind), kv.After(q.Key(after))) {
			if err != nil {
				yield(Job{}, err)
				return
			} else if !yield(JobAt(q.Place(it.Key), it.Value), nil) {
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
		next, stop := iter.Pull2(q.scan(r, newDead, newDead+after))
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
		for j, err := range q.scan(r, dead, dead+after) {
			if err == nil && !upTo(j) || !yield(j, err) || err != nil {
				return
			}
		}
		upTo(Job{})
	}
}
