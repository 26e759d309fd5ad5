package rawqueue

import (
	"iter"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Marks let Stats count trouble without reading the jobs. They expire, because older consumers and
// dead ones do not delete them.

// failingSlack is how long the mark of a failing job outlasts its backoff.
const failingSlack = time.Hour

func failingKey(id string) string {
	if l := laneOfID(id); l != "" {
		return l.in(failing) + id
	}
	return failing + "{" + id + "}"
}

// FailingPrefix returns what the keys of the marks of failing jobs begin with.
func (q Queue) FailingPrefix() []byte { return q.Key(failing) }

func (q Queue) markFailing(tx *kv.Tx, j Job, pause time.Duration) {
	tx.Set(q.Key(failingKey(j.ID())), strconv.AppendInt(nil, int64(j.Failed), 10),
		kv.TTL(min(max(pause, 0), maxEvery)+failingSlack))
}

// FailingJobs yields the jobs that have the mark, from behind the job with the ID after on. Unlike
// List, it does not read a backlog to find them. An error is the last thing that it yields.
func (q Queue) FailingJobs(r kv.Reader, after string) iter.Seq2[Job, error] {
	from := failing
	if isID(after) {
		from = failingKey(after)
	}
	return func(yield func(Job, error) bool) {
		for it, err := range r.Scan(q.Key(failing), kv.After(q.Key(from)), kv.KeysOnly()) {
			var j Job
			if err == nil {
				j, err = q.lookIn(r, r, IDOf(q.QueueKey(it.Key)))
			}
			if (err != nil || j.isAlive()) && !yield(j, err) || err != nil {
				return
			}
		}
	}
}

// OverdueKey returns the key of the mark of a try that has run past its time limit. The try's
// consumer sets and deletes it.
func (q Queue) OverdueKey(runningKey string) []byte { return q.Key(overdue + runningKey) }
