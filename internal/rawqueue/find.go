package rawqueue

import (
	"errors"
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

// read returns the job at a queue key, or the zero Job.
func (q Queue) read(r kv.Reader, qkey string) (Job, error) {
	value, err := r.Get(q.Key(qkey))
	if errors.Is(err, kv.ErrNotFound) {
		return Job{}, nil
	} else if err != nil {
		return Job{}, err
	}
	return JobAt(qkey, value), nil
}

// locate returns the queue key of a job that waits or runs, or "". It scans the slot of the ID,
// which has one in 16,384 of the jobs. A lane has an index, because all its jobs share a slot.
func (q Queue) locate(r kv.Reader, id string) (string, error) {
	prefix, tag := Watched, "{"+id+"}"
	if l := laneOfID(id); l != "" {
		if qkey, err := q.locateInLane(r, l, id); qkey != "" || err != nil {
			return qkey, err
		}
		prefix, tag = l.in(laneRunning), string(l)
	}
	slot := cluster.KeySlot([]byte(tag))
	for it, err := range r.Scan(q.Key(prefix), kv.InSlot(slot), kv.KeysOnly()) {
		if err != nil {
			return "", err
		} else if qkey := q.QueueKey(it.Key); StateOf(qkey) != 0 && IDOf(qkey) == id {
			return qkey, nil
		}
	}
	return "", nil
}

// locateInLane returns the queue key of a job that waits in a lane, or "".
func (q Queue) locateInLane(r kv.Reader, l Lane, id string) (string, error) {
	due, err := r.Get(q.Key(l.in(dueTimes) + id))
	if errors.Is(err, kv.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return l.in(laneWaiting) + string(due) + "/" + id, nil
}

// spareScans is how many of a transaction's scans find leaves to its caller.
const spareScans = 16

// find returns the job with an ID, or the zero Job. The transaction conflicts with every change of
// that job, and usually with nothing else.
//
// Only a scan of the transaction proves that a job is gone, because a peek may miss one that is
// just being moved. A transaction has few scans, so one that has missed dozens of jobs already
// believes two peeks.
func (q Queue) find(tx *kv.Tx, id string) (Job, error) {
	if !isID(id) {
		return Job{}, nil
	}
	j, err := q.lookIn(tx.Peek(), tx, id)
	if err != nil || j.State() != 0 {
		return j, err
	} else if tx.Room().Scans <= spareScans {
		return q.lookIn(tx.Peek(), tx, id)
	}
	return q.lookIn(tx, tx, id)
}

// findWaiting is find for a job that most likely waits where it was put. It looks there first,
// because a peek always asks the primary, while the host's own copy may answer a plain read.
func (q Queue) findWaiting(tx *kv.Tx, id string) (Job, error) {
	if !isID(id) {
		return Job{}, nil
	}
	qkey, err := waitingKey(id, firstDue(id)), error(nil)
	if l := laneOfID(id); l != "" {
		qkey, err = q.locateInLane(tx, l, id)
	}
	var j Job
	if qkey != "" {
		j, err = q.read(tx, qkey)
	}
	if err != nil || j.State() != 0 {
		return j, err
	}
	return q.find(tx, id)
}

// lookIn locates a job with one reader, and reads it with another.
func (q Queue) lookIn(scans, reads kv.Reader, id string) (Job, error) {
	qkey, err := q.locate(scans, id)
	if err != nil {
		return Job{}, err
	} else if qkey == "" {
		qkey = deadKey(id)
	}
	return q.read(reads, qkey)
}

// ReadAhead reads the keys at which some jobs most likely wait or are dead, with two requests. The
// run keeps their values, which saves round trips for each job.
func (q Queue) ReadAhead(tx *kv.Tx, ids []string) error {
	var first, second []string
	for _, id := range ids {
		if l := laneOfID(id); l != "" && isID(id) {
			first = append(first, deadKey(id), l.in(dueTimes)+id)
		} else if isID(id) {
			first = append(first, deadKey(id), waitingKey(id, firstDue(id)))
		}
	}
	items, err := tx.GetMany(q.keys(first))
	if err != nil {
		return err
	}
	for i, it := range items {
		id := IDOf(first[i])
		if it.Exists() && strings.HasPrefix(first[i], dueTimes) {
			second = append(second, laneOfID(id).in(laneWaiting)+string(it.Value)+"/"+id)
		}
	}
	_, err = tx.GetMany(q.keys(second))
	return err
}
