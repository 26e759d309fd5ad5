package rawqueue

import (
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Marks let Stats count trouble without reading the jobs. They expire, because older consumers and
// dead ones do not delete them.

// failingSlack is how long the mark of a failing job outlasts its backoff.
const failingSlack = time.Hour

func failingPlace(id string) string {
	if l := laneOfID(id); l != "" {
		return l.in(failing) + id
	}
	return failing + "{" + id + "}"
}

// FailingPrefix returns what the keys of the marks of failing jobs begin with.
func (q Queue) FailingPrefix() []byte { return q.Key(failing) }

func (q Queue) markFailing(tx *kv.Tx, j Job, pause time.Duration) {
	tx.Set(q.Key(failingPlace(j.ID())), strconv.AppendInt(nil, int64(j.Failed), 10),
		kv.TTL(min(max(pause, 0), maxEvery)+failingSlack))
}

// OverdueKey returns the key of the mark of a try that has run past its time limit. The try's
// consumer sets and deletes it.
func (q Queue) OverdueKey(runningPlace string) []byte { return q.Key(overdue + runningPlace) }
