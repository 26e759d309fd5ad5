package bulkread

import (
	"errors"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table/format"
)

const (
	// manyAtOnce is how many values one request asks for, if it can be repeated with fewer. The
	// cache of a primary answers that many.
	manyAtOnce = 1000
	// fewAtOnce is how many of the largest records fit into one answer.
	fewAtOnce = kv.MaxValueSize/format.MaxRecordSize - 4
)

// Requests reads records with as few calls of GetMany as the size of an answer allows. Most records
// are small, so it asks for many, and for few once an answer has been too large.
type Requests struct {
	r    kv.Reader
	size int
}

// NewRequests begins a series of requests.
func NewRequests(r kv.Reader) Requests {
	// An answer that is too large would spoil a transaction, and a user's Reader may wrap one.
	if d := doorOf(r); d != nil && !d.IsLimited() {
		return Requests{r, manyAtOnce}
	}
	return Requests{r, fewAtOnce}
}

// Size returns how many keys the next request takes at most.
func (q *Requests) Size() int { return q.size }

// Next returns the items of the first keys: all of them, or as many as one request takes.
func (q *Requests) Next(keys [][]byte) ([]kv.Item, error) {
	items, err := q.r.GetMany(keys[:min(len(keys), q.size)])
	if errors.Is(err, kv.ErrTooLarge) && q.size > fewAtOnce {
		q.size = fewAtOnce
		return q.Next(keys)
	}
	return items, err
}
