package rawqueue

import (
	"time"

	"github.com/hessonite/kv"
)

// Order says how to put a job.
type Order struct {
	At     *time.Time // nil: after Delay
	Delay  time.Duration
	Unique string
}

// Put adds a job, and returns its ID. If another job stands for it, Put returns that one's ID, and
// true.
func (q Queue) Put(tx *kv.Tx, data []byte, o Order) (id string, duplicate bool, _ error) {
	now := tx.Now().Truncate(time.Microsecond) // so the key and the ID have the same millisecond
	due, marks := now.Add(o.Delay), ""
	if o.At != nil {
		due = *o.At
	} else if o.Delay <= 0 {
		marks = markPrompt
	}
	id = newID(due, now, marks)
	if o.Unique != "" {
		if holder, err := q.takeUnique(tx, o.Unique, id); holder != "" || err != nil {
			return holder, err == nil, err
		}
	}
	q.wait(tx, id, Entry{History{Unique: []byte(o.Unique)}, data}, due)
	return id, false, nil
}

// wait stores a job that has no key as a waiting one.
func (q Queue) wait(tx *kv.Tx, id string, e Entry, due time.Time) {
	tx.Set(q.Key(waitingPlace(id, due)), e.encode())
}

// remove deletes the key of a job.
func (q Queue) remove(tx *kv.Tx, j Job) { tx.Delete(q.Key(j.Place)) }

// move makes a job wait until due, wherever it is.
func (q Queue) move(tx *kv.Tx, j Job, due time.Time) {
	q.remove(tx, j)
	j.Since = tx.Now().UnixMilli()
	q.wait(tx, j.ID(), j.Entry, due)
}
