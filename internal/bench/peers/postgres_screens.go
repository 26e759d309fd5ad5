package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/hessonite/kv/internal/bench/screens"
	"github.com/jackc/pgx/v5"
)

const screensTables = `
create table people (account text, id bigint, email text, name text, company text, country text,
	city text, status text, score bigint, created timestamptz, updated timestamptz,
	words tsvector generated always as (to_tsvector('simple', name || ' ' || company)) stored);
create table members (account text, person bigint, list bigint)`

const screensIndexes = `
alter table people add primary key (account, id);
create index on people (account, created, id);
create index on people (account, lower(name), id);
create index on people (account, status, created, id);
create index on people (account, country, created, id);
create extension btree_gin;
create index on people using gin (account, words);
alter table members add primary key (account, person, list);
create index on members (account, list, person)`

// screensSettings save processor time: the data is in memory, and each query is short.
const screensSettings = "&jit=off&random_page_cost=1.1&max_parallel_workers_per_gather=0"

const personColumns = "account,id,email,name,company,country,city,status,score,created,updated"

// fieldsOf returns the fields for personColumns.
func fieldsOf(p *screens.Person) []any {
	return []any{&p.Account, &p.ID, &p.Email, &p.Name, &p.Company, &p.Country, &p.City, &p.Status,
		&p.Score, &p.Created, &p.Updated}
}

// LoadScreens ends with a vacuum, so that a count needs only an index.
func (s *postgresStore) LoadScreens(ctx context.Context, d screens.Data) error {
	if _, err := s.pool.Exec(ctx, screensTables); err != nil {
		return err
	}
	if _, err := s.pool.CopyFrom(ctx, pgx.Identifier{"people"}, strings.Split(personColumns, ","),
		pgx.CopyFromSlice(len(d.People), func(i int) ([]any, error) {
			return fieldsOf(&d.People[i]), nil
		})); err != nil {
		return err
	}
	if _, err := s.pool.CopyFrom(ctx, pgx.Identifier{"members"},
		[]string{"account", "person", "list"},
		pgx.CopyFromSlice(len(d.Members), func(i int) ([]any, error) {
			return []any{d.Members[i].Account, d.Members[i].Person, d.Members[i].List}, nil
		})); err != nil {
		return err
	}
	if _, err := s.pool.Exec(ctx, screensIndexes); err != nil {
		return err
	}
	_, err := s.pool.Exec(ctx, "vacuum analyze")
	return err
}

// ListScreen sends the page and the count together, as prepared statements.
func (s *postgresStore) ListScreen(ctx context.Context, f screens.Form) (screens.Result, error) {
	from, args := screenFrom(f)
	order := map[screens.Order]string{screens.ByCreation: "created", screens.ByName: "lower(name)",
		screens.ByScore: "score"}[f.Order]
	direction := "asc"
	if f.Descending {
		direction = "desc"
	}
	var b pgx.Batch
	var r screens.Result
	b.Queue(fmt.Sprintf("select %s %s order by %s %s, id %[4]s limit %d offset %d", personColumns,
		from, order, direction, screens.PerPage, f.Page*screens.PerPage), args...,
	).Query(func(rows pgx.Rows) error {
		var p screens.Person
		_, err := pgx.ForEachRow(rows, fieldsOf(&p), func() error {
			r.Rows = append(r.Rows, p)
			return nil
		})
		return err
	})
	if !f.NoTotal {
		b.Queue("select count(*) "+from, args...).
			QueryRow(func(row pgx.Row) error { return row.Scan(&r.Total) })
	}
	err := s.pool.SendBatch(ctx, &b).Close()
	return r, err
}

// screenFrom returns the part of a statement that selects the rows, and its arguments.
func screenFrom(f screens.Form) (from string, args []any) {
	from, args = "from people where account = $1", []any{screens.Tenant}
	and := func(wanted bool, condition string, arg any) {
		if wanted {
			args = append(args, arg)
			from += " and " + fmt.Sprintf(condition, len(args))
		}
	}
	and(f.Words != "", "words @@ to_tsquery('simple', $%d)",
		strings.ReplaceAll(f.Words, " ", " & ")+":*")
	and(f.Status != "", "status = $%d", f.Status)
	and(f.Country != "", "country = $%d", f.Country)
	and(f.City != "", "city = $%d", f.City)
	and(f.List != 0, "id in (select person from members where account = $1 and list = $%d)", f.List)
	return from, args
}
