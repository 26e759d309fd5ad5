package rawqueue

import "github.com/hessonite/kv"

// claimBytes is how much one claim moves before it leaves the rest to the next.
const claimBytes = 4 << 20

// Taken is the result of a claim.
type Taken struct {
	Jobs []Job // at their running places
	// Handled counts the places, from the first on, at which no job waits any more.
	Handled int
	More    bool // the visited lane has further jobs to start

	bytes int
}

// Take moves the waiting jobs at some places to the running places of a claim.
func (q Queue) Take(tx *kv.Tx, c Claim, places []string) (t Taken, _ error) {
	items, err := tx.GetMany(q.keys(places))
	for i := 0; err == nil && i < len(items) && t.bytes <= claimBytes; i++ {
		if items[i].Exists() {
			err = q.take(tx, c, JobAt(places[i], items[i].Value), items[i].Value, &t)
		}
		t.Handled++
	}
	return t, err
}

// take claims one job, unless it has to wait for another.
func (q Queue) take(tx *kv.Tx, c Claim, j Job, stored []byte, t *Taken) error {
	t.bytes += len(stored)
	wasBehind := j.Behind
	if ok, err := q.mayStart(tx, &j); !ok {
		return err
	} else if wasBehind {
		stored = j.encode()
	}
	q.remove(tx, j)
	j.Place = c.Place(j.ID())
	tx.Set(q.Key(j.Place), stored, reserve...)
	period, err := q.localPeriod(tx, j)
	j.Period = period
	t.Jobs = append(t.Jobs, j)
	return err
}

func (q Queue) keys(places []string) [][]byte {
	keys := make([][]byte, len(places))
	for i, place := range places {
		keys[i] = q.Key(place)
	}
	return keys
}
