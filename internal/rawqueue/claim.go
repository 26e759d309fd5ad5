package rawqueue

import "github.com/hessonite/kv"

// claimBytes is how much one claim moves before it leaves the rest to the next.
const claimBytes = 4 << 20

// Taken is the result of a claim.
type Taken struct {
	Jobs []Job // at their running queue keys
	// Handled counts the queue keys, from the first on, at which no job waits any more.
	Handled int
	More    bool // the dequeued lane has further jobs to start

	bytes int
}

// Take moves the waiting jobs at some queue keys to the running queue keys of a claim.
func (q Queue) Take(tx *kv.Tx, c Claim, qkeys []string) (t Taken, _ error) {
	items, err := tx.GetMany(q.keys(qkeys))
	for i := 0; err == nil && i < len(items) && t.bytes <= claimBytes; i++ {
		if items[i].Exists() {
			err = q.take(tx, c, JobAt(qkeys[i], items[i].Value), items[i].Value, &t)
		}
		t.Handled++
	}
	return t, err
}

// take claims one job, unless it has to wait for another.
func (q Queue) take(tx *kv.Tx, c Claim, j Job, stored []byte, t *Taken) error {
	t.bytes += len(stored)
	wasBlocked := j.Blocked
	if ok, err := q.mayStart(tx, &j); !ok {
		return err
	} else if wasBlocked {
		stored = j.encode()
	}
	if j.Schedule != "" {
		if err := q.cover(tx, &j); err != nil {
			return err
		}
	}
	q.remove(tx, j)
	j.QueueKey = c.QueueKey(j.ID())
	tx.Set(q.Key(j.QueueKey), stored, reserve...)
	t.Jobs = append(t.Jobs, j)
	return nil
}

func (q Queue) keys(qkeys []string) [][]byte {
	keys := make([][]byte, len(qkeys))
	for i, qkey := range qkeys {
		keys[i] = q.Key(qkey)
	}
	return keys
}
