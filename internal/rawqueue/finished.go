package rawqueue

import (
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// A job that is done or cancelled may leave a record, which expires. Consumers neither watch nor
// scan these records, so their number does not slow the other jobs. All keys of a record have the
// job's hash tag, so the job's end stays in one group.

// KeepAsPut stands for the KeepDone of the program that has put a job. It is for callers that do
// not know the options of the queue, such as kvctl.
const KeepAsPut = time.Duration(-1)

// recordPointers is followed by a job's ID. It holds the placeOf its record, unless the ID tells
// that.
const recordPointers = "z/i/"

// tagged appends a job's hash tag and its ID to the beginning of a queue key.
func tagged(begin, id string) string {
	if l := laneOfID(id); l != "" {
		return l.in(begin) + id
	}
	return begin + "/{" + id + "}"
}

// finishedKey is where a record was put below feature level 9. It sorts by the time in the ID.
func finishedKey(kind, id string) string { return tagged(kind+id[:min(len(id), timeDigits)], id) }

// IsListedBackwards reports whether a queue key is of that kind, which has the newest job last.
func IsListedBackwards(qkey string) bool {
	return strings.HasPrefix(qkey, done) || strings.HasPrefix(qkey, cancelled)
}

// byEnd returns the kind of queue key that sorts by the end, given the other.
func byEnd(kind string) string {
	if kind == done {
		return doneByEnd
	}
	return cancelledByEnd
}

// placeOf returns what the queue key of a record begins with: its kind, its end, and the serial
// number in its ID. Their digits count down, so that the newest record is the first, also for a
// reader that cannot scan backwards, such as that of a backup.
func placeOf(kind, id string, end time.Time) string {
	const up, down = "0123456789abcdef", "fedcba9876543210"
	serial := id[min(len(id), timeDigits):min(len(id), shortFrom)]
	return byEnd(kind) + strings.Map(func(r rune) rune {
		return rune(down[max(0, strings.IndexRune(up, r))])
	}, fmt.Sprintf("%011x%s", max(0, end.UnixMilli()), serial))
}

// record keeps a job that has finished. The record must not use the reserve of a full store, which
// a backlog would use up. So callers that must succeed there try again without keeping it.
func (q Queue) record(tx *kv.Tx, kind string, j Job, keep time.Duration) {
	if keep == KeepAsPut {
		keep = j.Keep
	}
	if keep <= 0 {
		return
	}
	j.Finished = tx.Now().UTC()
	j.Keep = 0
	j.Since = 0
	id := j.ID()
	var qkey string
	if kind == done && j.AllFailed() == 0 && !j.Finished.Before(firstDue(id)) {
		// The due time stands for the end, so that the usual job needs no write for a pointer.
		qkey = tagged(placeOf(kind, id, firstDue(id)), id)
	} else {
		place := placeOf(kind, id, j.Finished)
		tx.Set(q.Key(markKey(recordPointers, id)), []byte(place), kv.TTL(keep))
		qkey = tagged(place, id)
	}
	tx.Set(q.Key(qkey), j.encode(), kv.TTL(keep))
}

// finished returns the record of a job, or the zero Job.
func (q Queue) finished(r kv.Reader, id string) (Job, error) {
	if !isID(id) {
		return Job{}, nil
	}
	qkeys := []string{markKey(recordPointers, id)}
	for _, kind := range []string{done, cancelled} {
		qkeys = append(qkeys, tagged(placeOf(kind, id, firstDue(id)), id), finishedKey(kind, id))
	}
	items, err := r.GetMany(q.keys(qkeys))
	for i, it := range items {
		if it.Exists() && i == 0 {
			return q.read(r, tagged(string(it.Value), id))
		} else if it.Exists() {
			return JobAt(qkeys[i], it.Value), nil
		}
	}
	return Job{}, err
}

// KeptFor returns the queue's KeepDone, as far as its newest records or its first waiting jobs tell
// it. Otherwise it returns 0.
func (q Queue) KeptFor(r kv.Reader) (time.Duration, error) {
	for _, kind := range []string{doneByEnd, done, cancelledByEnd, cancelled, waiting, newWaiting,
		laneWaiting} {
		opts := []kv.ScanOption{kv.Limit(1)}
		if IsListedBackwards(kind) {
			opts = append(opts, kv.Reverse())
		}
		for it, err := range r.Scan(q.Key(kind), opts...) {
			if err != nil {
				return 0, err
			}
			e, _ := Decode(it.Value)
			if !e.Finished.IsZero() && it.ExpiresAt.After(e.Finished) {
				return it.ExpiresAt.Sub(e.Finished).Round(time.Second), nil
			} else if e.Keep > 0 {
				return e.Keep, nil
			}
		}
	}
	return 0, nil
}
