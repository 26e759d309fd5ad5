package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

const (
	maxEndpoints = 100 // of a tenant, so that one transaction can queue an event for all
	keep         = 7 * 24 * time.Hour
)

// AddTenant fails if the name is taken.
func (s Service) AddTenant(ctx context.Context, name string) (Tenant, error) {
	t := Tenant{ID: rand.Text(), Name: name}
	return kv.TransactValue(ctx, s.n,
		func(tx *kv.Tx) (Tenant, error) { return t, tenants.Insert(tx, t) })
}

// ofTenant runs a transaction that cannot commit after the tenant's deletion.
func (s Service) ofTenant(ctx context.Context, name string, f func(*kv.Tx, Tenant) error) error {
	return s.n.Transact(ctx, func(tx *kv.Tx) error {
		t, err := tenantsByName.Get(tx, k(name))
		if err != nil {
			return err
		}
		return f(tx, t)
	})
}

// DeleteTenant frees the name at once. A job deletes the rest, however much that is.
func (s Service) DeleteTenant(ctx context.Context, name string) error {
	return s.ofTenant(ctx, name, func(tx *kv.Tx, t Tenant) error {
		return errors.Join(tenants.Delete(tx, k(t.ID)), chores.Put(tx, Chore{t.ID}))
	})
}

// PutEndpoint adds an endpoint, or changes the one with the same ID.
func (s Service) PutEndpoint(ctx context.Context, tenant string, e Endpoint) error {
	if u, err := url.Parse(e.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" ||
		e.Name == "" || e.Status != "active" && e.Status != "paused" {
		return fmt.Errorf("%w: an endpoint needs a Name, a URL, and the Status active or paused",
			kv.ErrInvalid)
	}
	return s.ofTenant(ctx, tenant, func(tx *kv.Tx, t Tenant) error {
		e := e // each run changes a copy of its own
		e.Tenant = t.ID
		if err := endpoints.Put(tx, e); err != nil {
			return err
		}
		count, err := endpoints.Count(tx, kvtable.Query{Prefix: k(t.ID)})
		if count > maxEndpoints {
			return fmt.Errorf("%w: a tenant has at most %d endpoints", kv.ErrTooLarge, maxEndpoints)
		}
		return err
	})
}

// Publish stores an event, and queues its deliveries in the same transaction. A second call with
// the event's ID does nothing, so a client may repeat it after any error.
func (s Service) Publish(ctx context.Context, tenant string, e Event) error {
	return s.ofTenant(ctx, tenant, func(tx *kv.Tx, t Tenant) error {
		e := e // each run changes a copy of its own
		e.Tenant, e.Made = t.ID, tx.Now()
		if err := events.Insert(tx, e); errors.Is(err, kvtable.ErrExists) {
			return nil
		} else if err != nil {
			return err
		}
		for to, err := range endpointsByStatus.All(tx, kvtable.Query{Prefix: k(t.ID, "active")}) {
			if err != nil {
				return err
			}
			d := Delivery{Address: Address{t.ID, e.ID, to.ID}, Status: "pending", Made: e.Made}
			err := errors.Join(deliveries.Insert(tx, d), outbox.Put(tx, d.Address, t.lane()))
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// deliver is one try of a delivery. The endpoint may get an event twice, if a host dies just after
// the request. The job's ID lets it notice that.
func (post sender) deliver(ctx context.Context, n *kv.Node, j *kvqueue.Job[Address]) error {
	a, r := j.Value, n.Reader(ctx)
	event, eventErr := events.Get(r, k(a.Tenant, a.Event))
	to, toErr := endpoints.Get(r, k(a.Tenant, a.Endpoint))
	status, failure := "cancelled", errors.Join(eventErr, toErr)
	posted := failure == nil
	if posted {
		status, failure = "delivered", post(ctx, to.URL, j.ID, event.Body)
	} else if errors.Is(failure, kv.ErrNotFound) {
		failure = nil
	}
	return errors.Join(failure, n.Transact(ctx, func(tx *kv.Tx) error {
		d, err := deliveries.Get(tx, a.key())
		if errors.Is(err, kv.ErrNotFound) { // it was deleted meanwhile
			return j.Done(tx)
		} else if err != nil {
			return err
		}
		d.Tries++
		if posted {
			if err := attempts.Put(tx, d.attempt(event, failure)); err != nil {
				return err
			}
		}
		if failure == nil {
			d.Status, d.Error = status, ""
			return errors.Join(deliveries.Put(tx, d), j.Done(tx))
		}
		d.Error = failure.Error()
		if j.Last {
			d.Status = "dead"
		}
		return deliveries.Put(tx, d)
	}))
}

// attempt describes the last try of a delivery.
func (d Delivery) attempt(e Event, failure error) Attempt {
	a := Attempt{d.Address, d.Tries, "delivered", len(e.Body), d.Made}
	if failure != nil {
		a.Outcome = "failed"
	}
	return a
}

// Usage is how many requests to an endpoint have had one outcome, and their size.
type Usage struct {
	Endpoint, Outcome string
	Requests, Bytes   int64
}

// Usage reads a tenant's sums. That costs the same however many attempts they count.
func (s Service) Usage(ctx context.Context, tenant string) ([]Usage, error) {
	r, all := s.n.Reader(ctx), []Usage{}
	t, err := tenantsByName.Get(r, k(tenant))
	if err != nil {
		return nil, err
	}
	totals, err := kv.Collect(traffic.All(r, kvtable.Query{Prefix: k(t.ID)}))
	for _, total := range totals {
		parts := total.Key.Parts()
		all = append(all, Usage{parts[1].(string), parts[2].(string), total.Count, total.Sum})
	}
	return all, err
}

// tidy does a chore. If it is interrupted, its next try deletes the rest.
func tidy(ctx context.Context, n *kv.Node, j *kvqueue.Job[Chore]) error {
	if j.Value.Tenant == "" {
		old := kvtable.Query{Until: k(j.Period.Add(-keep))}
		_, err1 := deliveriesByAge.DeleteAll(ctx, n, old)
		_, err2 := eventsByAge.DeleteAll(ctx, n, old)
		_, err3 := attemptsByAge.DeleteAll(ctx, n, old)
		return errors.Join(err1, err2, err3)
	}
	all := kvtable.Query{Prefix: k(j.Value.Tenant)}
	_, err1 := endpoints.DeleteAll(ctx, n, all)
	_, err2 := deliveries.DeleteAll(ctx, n, all)
	_, err3 := events.DeleteAll(ctx, n, all)
	_, err4 := attempts.DeleteAll(ctx, n, all)
	return errors.Join(err1, err2, err3, err4)
}
