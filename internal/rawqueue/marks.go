package rawqueue

import (
	"context"
	"strconv"
	"time"

	"github.com/hessonite/kv"
)

// Marks let Stats and the status count trouble without reading the jobs. That of a failing job
// stays for as long as the job lives, however long a pause or a backlog holds it up. The others
// expire.

// How long the status tells of a job that has died, and of one whose handler has panicked. A panic
// that comes again makes its job a failing one.
const (
	DiedFor     = 24 * time.Hour
	PanickedFor = time.Hour
)

// markKey returns the queue key of a job's mark. It has the job's hash tag.
func markKey(kind, id string) string {
	if l := laneOfID(id); l != "" {
		return l.in(kind) + id
	}
	return kind + "{" + id + "}"
}

func failingKey(id string) string { return markKey(failing, id) }

// FailingPrefix returns what the keys of the marks of failing jobs begin with.
func (q Queue) FailingPrefix() []byte { return q.Key(failing) }

func (q Queue) markFailing(tx *kv.Tx, j Job) {
	tx.Set(q.Key(failingKey(j.ID())), strconv.AppendInt(nil, int64(j.Failed), 10))
}

// marksPerPass is how many marks one pass of healing looks at, unless it finds stale ones.
const marksPerPass = 16

// healMarks deletes the marks of failing jobs that somebody has deleted by their keys. It goes on
// for as long as it finds such marks.
func (q Queue) healMarks(ctx context.Context, n *kv.Node, h *Healing) error {
	r := n.Reader(ctx)
	for found := true; found; {
		page, err := q.queueKeys(r, failing, kv.After(q.Key(max(failing, h.MarkCursor))),
			kv.Limit(marksPerPass))
		if err != nil {
			return err
		}
		found = false
		for _, mark := range page {
			stale, err := q.healMark(ctx, n, mark)
			if err != nil {
				return err
			}
			found = found || stale
		}
		if len(page) < marksPerPass {
			h.MarkCursor = ""
			break
		}
		h.MarkCursor = page[len(page)-1]
	}
	return nil
}

func (q Queue) healMark(ctx context.Context, n *kv.Node, mark string) (stale bool, _ error) {
	if qkey, err := q.locate(n.Reader(ctx), IDOf(mark)); qkey != "" || err != nil {
		return false, err
	}
	err := n.Transact(ctx, func(tx *kv.Tx) error {
		j, err := q.find(tx, IDOf(mark))
		if stale = !j.isAlive(); stale && err == nil {
			tx.Delete(q.Key(mark))
		}
		return err
	})
	return stale, err
}

// MarkPanic lets the status tell that the handler of a job has panicked.
func (q Queue) MarkPanic(ctx context.Context, n *kv.Node, id string) error {
	return n.Set(ctx, q.Key(markKey(panicked, id)), nil, kv.TTL(PanickedFor))
}

// OverdueKey returns the key of the mark of a try that has run past its time limit. The try's
// consumer sets and deletes it.
func (q Queue) OverdueKey(runningKey string) []byte { return q.Key(overdue + runningKey) }
