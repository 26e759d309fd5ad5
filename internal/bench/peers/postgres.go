package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// postgresStore is a client of the server, which host 0 starts.
type postgresStore struct {
	member.NoKeys
	postgresOrders // it has the pool
	river          *river.Client[pgx.Tx]
	run            func(member.Job)
}

const recordsSchema = `
create table records (id bigint primary key, tenant bigint, score bigint, email text unique,
	body text);
create index on records (tenant, score)`

// hasStandby reports whether each commit waits for a second server, which host 1 starts.
func hasStandby(c member.Config) bool { return c.Warehouses > 0 && !c.Alone }

func openPostgres(ctx context.Context, c member.Config) (_ member.Store, err error) {
	s := &postgresStore{NoKeys: member.NoKeys{Host: c.Host}}
	if s.Leads() || c.Host == 1 && hasStandby(c) {
		if err := startPostgres(ctx, c); err != nil {
			return nil, err
		}
	}
	url := "postgres://bench@" + c.Addrs[0] + "/postgres?pool_max_conns=33"
	if c.Screens {
		url += screensSettings
	}
	s.pool, err = pgxpool.New(ctx, url)
	if err != nil {
		return nil, err
	}
	if s.Leads() {
		if err := s.createTables(ctx); err != nil {
			return nil, err
		}
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, j *river.Job[riverJob]) error {
		s.run(j.Args.Job)
		return nil
	}))
	queues := map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: member.Workers}}
	// By default River fetches at most every 100 ms, which would limit its rate and its latency.
	s.river, err = river.NewClient(riverpgxv5.New(s.pool), &river.Config{Workers: workers,
		Queues:        queues,
		FetchCooldown: river.FetchCooldownMin, FetchPollInterval: 50 * time.Millisecond,
		Logger: slog.New(slog.DiscardHandler)})
	return s, err
}

func (s *postgresStore) createTables(ctx context.Context) error {
	migrator, err := rivermigrate.New(riverpgxv5.New(s.pool),
		&rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = member.Await(ctx, func() error { return s.pool.Ping(ctx) })
	}
	if err == nil {
		_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	}
	if err == nil {
		_, err = s.pool.Exec(ctx, recordsSchema+";"+ordersSchema)
	}
	return err
}

// Settle also gives the planner fresh statistics.
func (s *postgresStore) Settle(ctx context.Context, _ bool) error {
	return member.Await(ctx, func() error {
		_, err := s.pool.Exec(ctx, "analyze")
		return err
	})
}

// PutRecord is one prepared statement, and so one round trip.
func (s *postgresStore) PutRecord(ctx context.Context, r member.Record) error {
	_, err := s.pool.Exec(ctx, `insert into records values ($1, $2, $3, $4, $5) on conflict (id)
		do update set tenant = $2, score = $3, email = $4, body = $5`,
		r.ID, r.Tenant, r.Score, r.Email, r.Text)
	return err
}

func (s *postgresStore) ListRecords(
	ctx context.Context, tenant, from, limit int,
) ([]member.Record, error) {
	rows, _ := s.pool.Query(ctx, `select * from records where tenant = $1 and score >= $2
		order by score limit $3`, tenant, from, limit)
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r member.Record, err error) {
		err = row.Scan(&r.ID, &r.Tenant, &r.Score, &r.Email, &r.Text)
		return r, err
	})
}

type riverJob struct{ member.Job }

func (riverJob) Kind() string { return "job" }

func (s *postgresStore) PutJob(ctx context.Context, j member.Job) error {
	_, err := s.river.Insert(ctx, riverJob{j}, nil)
	return err
}

func (s *postgresStore) StartWorkers(f func(member.Job)) error {
	s.run = f
	return s.river.Start(context.Background())
}
