package data

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/rawqueue"
)

// jobAction changes the job with an ID. keep is for the record of a job that it ends.
type jobAction func(s rawqueue.Selection, tx *kv.Tx, id string, keep time.Duration) error

// jobActions are the actions of an Order.
var jobActions = map[admin.Action]jobAction{
	admin.Retry: rawqueue.Selection.Retry, admin.DeleteJob: rawqueue.Selection.Delete,
	admin.Cancel: rawqueue.Selection.Cancel, admin.RunNow: rawqueue.Selection.RunNow,
	admin.Pause: pausing(true), admin.Resume: pausing(false),
	admin.CancelTimer: rawqueue.Selection.CancelTimer,
}

// pausing takes any ID.
func pausing(paused bool) jobAction {
	return func(s rawqueue.Selection, tx *kv.Tx, _ string, _ time.Duration) error {
		items, err := tx.GetMany([][]byte{[]byte(rawqueue.AllPaused)})
		if err != nil {
			return err
		}
		if items[0].Exists() && !paused {
			return fmt.Errorf("%w: all jobs are paused, because this data is a copy; "+
				"run `kvctl jobs resume -all` first", kv.ErrInvalid)
		}
		s.Queue().Pause(tx, paused)
		return nil
	}
}

// Order is what an operator wants done to a queue, or to some of its jobs.
type Order struct {
	// Name is random, and passes rawqueue.IsName. An order that is repeated does what is left.
	Name   string
	Queue  rawqueue.Queue
	Action admin.Action
	// Of the jobs with these IDs, the order changes those that still meet the filter.
	IDs    []string
	Filter rawqueue.Filter
}

// retryPause is the time between the tries of a step while the store cannot serve it.
const retryPause = 200 * time.Millisecond

// Steer carries out an order, and returns how many jobs it has changed. It outlasts failovers for
// as long as ctx allows. After an error, it may have changed more.
func Steer(ctx context.Context, n *kv.Node, o Order) (changed int, _ error) {
	var committed rawqueue.Progress
	size, keep := stepSize, rawqueue.KeepAsPut
	for committed.Handled < len(o.IDs) {
		var next rawqueue.Progress
		err := n.Transact(ctx, func(tx *kv.Tx) (err error) {
			next, err = o.step(tx, committed.Handled, size, keep)
			return err
		})
		switch {
		case err == nil:
			committed = next
		case errors.Is(err, kv.ErrTooLarge) && size > 1:
			size /= 2
		case errors.Is(err, kv.ErrFull) && keep != 0:
			keep = 0 // so that cancelling frees space
		case kv.Retryable(err) || errors.Is(err, kv.ErrUnconfirmed) && !errors.Is(err, kv.ErrClosed):
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
				return committed.Changed, err
			}
		default:
			return committed.Changed, err
		}
	}
	return committed.Changed, nil
}

// step handles the next jobs of the order, behind those that are known to be handled.
func (o Order) step(tx *kv.Tx, handled, size int, keep time.Duration) (rawqueue.Progress, error) {
	p, err := o.Queue.Progress(tx, o.Name, o.IDs[0])
	p.Handled = max(p.Handled, handled)
	if err != nil || p.Handled >= len(o.IDs) {
		return p, err
	}
	ids := o.IDs[p.Handled:]
	ids = ids[:min(size, len(ids))]
	if err := o.Queue.ReadAhead(tx, ids); err != nil {
		return p, err
	}
	s := o.Queue.Select(o.Filter)
	for _, id := range ids {
		if err := jobActions[o.Action](s, tx, id, keep); err == nil {
			p.Changed++
		} else if !errors.Is(err, kv.ErrNotFound) {
			return p, err
		}
	}
	p.Handled += len(ids)
	if p.Changed > 0 { // else a slip in the queue's name would make it appear
		p.Store(tx)
	}
	return p, nil
}

// steerAll carries out a write with one of the jobActions.
func (w *writing) steerAll(ctx context.Context) error {
	if len(w.List) == 0 {
		return nil
	}
	o, err := orderIn(w.List[0].Value)
	if err != nil {
		return fmt.Errorf("%w: %v", kv.ErrInvalid, err)
	}
	o.Action = w.Action
	o.Queue, _ = rawqueue.Locate(w.List[0].Key)
	for _, e := range w.List {
		q, qkey := rawqueue.Locate(e.Key)
		if q == "" || q != o.Queue {
			return fmt.Errorf("%w: %.200q is not the key of the queue", kv.ErrInvalid, e.Key)
		}
		o.IDs = append(o.IDs, rawqueue.IDOf(qkey))
	}
	w.outcome.Done, err = Steer(ctx, w.n, o)
	return err
}

// orderIn reads the name and the filter of an order. It refuses a condition that it does not know,
// because the order would change too many jobs without it.
func orderIn(value []byte) (o Order, _ error) {
	if len(value) == 0 {
		return Order{Name: rand.Text(), Filter: rawqueue.Filter{Finished: true}}, nil
	}
	query, err := url.ParseQuery(string(value))
	if err != nil {
		return o, err
	}
	o.Name = query.Get(admin.OrderName)
	query.Del(admin.OrderName)
	if o.Filter, err = rawqueue.ParseFilter(query); err != nil {
		return o, err
	} else if !rawqueue.IsName(o.Name) || o.Filter.Query().Encode() != query.Encode() {
		return o, errors.New("this release does not know that selection of jobs")
	}
	return o, nil
}
