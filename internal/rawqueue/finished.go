package rawqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv"
)

// A job that is done or cancelled may leave a record, which expires. Consumers neither watch nor
// scan these records, so their number does not slow the other jobs.

// KeepAsPut stands for the KeepDone of the program that has put a job. It is for callers that do
// not know the options of the queue, such as kvctl.
const KeepAsPut = time.Duration(-1)

// finishedKey begins with the time in the ID, so the records of all lanes sort together. It has
// the job's hash tag, so the job's end stays in one group.
func finishedKey(kind, id string) string {
	kind += id[:min(len(id), timeDigits)]
	if l := laneOfID(id); l != "" {
		return l.in(kind) + id
	}
	return kind + "/{" + id + "}"
}

// record keeps a job that has finished. The record must not use the reserve of a full store, which
// a backlog would use up. So callers that must succeed there try again without keeping it.
func (q Queue) record(tx *kv.Tx, kind string, j Job, keep time.Duration) {
	if keep == KeepAsPut {
		keep = j.Keep
	}
	if keep > 0 {
		j.Finished, j.Keep, j.Since = tx.Now().UTC(), 0, 0
		tx.Set(q.Key(finishedKey(kind, j.ID())), j.encode(), kv.TTL(keep))
	}
}

// finished returns the record of a job, or the zero Job.
func (q Queue) finished(r kv.Reader, id string) (Job, error) {
	if !isID(id) {
		return Job{}, nil
	}
	qkeys := []string{finishedKey(done, id), finishedKey(cancelled, id)}
	items, err := r.GetMany(q.keys(qkeys))
	for i, it := range items {
		if it.Exists() {
			return JobAt(qkeys[i], it.Value), nil
		}
	}
	return Job{}, err
}

// CountFinished counts the records of the jobs that are done or cancelled, up to MaxCount.
func (q Queue) CountFinished(ctx context.Context, n *kv.Node, s State) (int, error) {
	return n.Count(ctx, q.Key(Filter{State: s}.Kinds()[0]), kv.Limit(MaxCount))
}
