package main

import (
	"context"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

// kvService is this library as a member.Table and a member.Queue.
type kvService struct {
	node     *kv.Node
	records  *kvtable.Table[member.Record]
	byTenant *kvtable.Index[member.Record]
	jobs     *kvqueue.Queue[member.Job]
}

func openService(ctx context.Context, c member.Config, n *kv.Node) (kvService, error) {
	type record = member.Record
	t := kvtable.New("records", func(r record) kvtable.Key { return kvtable.K(r.ID) })
	t.Unique("email", func(r record) kvtable.Key { return kvtable.K(r.Email) })
	s := kvService{node: n, records: t,
		jobs: kvqueue.New[member.Job]("jobs", kvqueue.Options{PerLane: perTenant})}
	s.byTenant = t.Index("tenant", func(r record) kvtable.Key {
		return kvtable.K(r.Tenant, r.Score)
	})
	if !c.Records {
		return s, nil
	}
	return s, t.Prepare(ctx, n)
}

func (s kvService) PutRecord(ctx context.Context, r member.Record) error {
	return s.node.Transact(ctx, func(tx *kv.Tx) error { return s.records.Put(tx, r) })
}

func (s kvService) ListRecords(
	ctx context.Context, tenant, from, limit int,
) ([]member.Record, error) {
	q := kvtable.Query{Prefix: kvtable.K(tenant), Limit: limit}
	if from > 0 {
		q.Since = kvtable.K(from)
	}
	page, err := s.byTenant.List(s.node.Reader(ctx), q)
	return page.Items, err
}

// perTenant is how many jobs of one tenant may run at once. No peer has such a limit.
const perTenant = 8

func (s kvService) PutJob(ctx context.Context, j member.Job) error {
	return s.node.Transact(ctx, func(tx *kv.Tx) error {
		if j.Tenant > 0 {
			return s.jobs.Put(tx, j, kvqueue.Lane(j.Tenant))
		}
		return s.jobs.Put(tx, j)
	})
}

func (s kvService) StartWorkers(f func(member.Job)) error {
	s.node.Go(func(ctx context.Context) {
		_ = s.jobs.Work(ctx, s.node, member.Workers,
			func(_ context.Context, j *kvqueue.Job[member.Job]) error { f(j.Value); return nil })
	})
	return nil
}

// aloneMember is a standalone node. Only that of host 0 is used.
type aloneMember struct {
	member.NoKeys
	kvService
}

func openStandalone(ctx context.Context, c member.Config, o kv.Options) (member.Store, error) {
	// Purges cost the same with any limit, but with the default they would begin only after 20 s.
	o.Dir, o.TombstoneBytes = c.Dir, 2<<20
	n, err := kv.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	s, err := openService(ctx, c, n)
	m := aloneMember{member.NoKeys{Host: c.Host}, s}
	if err == nil && c.Warehouses > 0 {
		return openOrders(ctx, m, n)
	} else if err == nil && c.Bookings {
		return openBookings(ctx, m, n)
	} else if err == nil && c.Screens {
		return openScreens(ctx, m, n)
	}
	return m, err
}
