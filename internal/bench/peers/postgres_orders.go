package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/bench/orders"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// The tables and columns have the names and the order of the types and fields in package orders.
const ordersSchema = `
create table item (i int primary key, price int, name text, data text);
create table warehouse (w int primary key, tax int, ytd bigint, name text, address text);
create table district (w int, d int, tax int, ytd bigint, nexto int, name text, address text,
	primary key (w, d));
create table customer (w int, d int, c int, discount int, balance bigint, paid bigint, payments int,
	deliveries int, first text, last text, address text, credit text, data text,
	primary key (w, d, c));
create table history (w int, d int, id bigint, cw int, cd int, c int, amount int, date timestamptz,
	data text, primary key (w, d, id));
create table orders (w int, d int, o int, c int, carrier int, lines int, date timestamptz,
	primary key (w, d, o));
create table neworder (w int, d int, o int, primary key (w, d, o));
create table line (w int, d int, o int, n int, i int, supplyw int, quantity int, amount int,
	delivered timestamptz, info text, primary key (w, d, o, n));
create table stock (w int, i int, quantity int, ytd int, orders int, remote int, infos text,
	data text, primary key (w, i));
create index on customer (w, d, last, first);
create index on orders (w, d, c, o)`

// postgresOrders is an orders.Store, at READ COMMITTED. pgx prepares every statement. They are sent
// one at a time, with arrays for lists.
type postgresOrders struct{ pool *pgxpool.Pool }

func (s postgresOrders) LoadRows(ctx context.Context, rows []any) error {
	tables := map[reflect.Type][][]any{}
	for _, row := range rows {
		var values []any
		for _, v := range reflect.ValueOf(row).Fields() {
			values = append(values, v.Interface())
		}
		tables[reflect.TypeOf(row)] = append(tables[reflect.TypeOf(row)], values)
	}
	for t, values := range tables {
		var columns []string
		for f := range t.Fields() {
			columns = append(columns, strings.ToLower(f.Name))
		}
		name := pgx.Identifier{strings.ToLower(t.Name())}
		if _, err := s.pool.CopyFrom(ctx, name, columns, pgx.CopyFromRows(values)); err != nil {
			return err
		}
	}
	return nil
}

// session sends the statements of one request. After an error it does nothing.
type session struct {
	*orders.Request
	ctx context.Context
	tx  pgx.Tx
	err error
}

func (s *session) exec(sql string, args ...any) {
	if s.err == nil {
		_, s.err = s.tx.Exec(s.ctx, sql, args...)
	}
}

func query[T any](s *session, sql string, args ...any) (found []T) {
	if s.err == nil {
		rows, _ := s.tx.Query(s.ctx, sql, args...)
		found, s.err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	}
	return found
}

const deadlockDetected = "40P01"

func (s postgresOrders) Transact(ctx context.Context, r *orders.Request) error {
	if r.Kind == orders.StockLevel {
		return s.pool.QueryRow(ctx, `select count(distinct s.i) from district x
			join line l on l.w = x.w and l.d = x.d and l.o >= x.nexto - 20 and l.o < x.nexto
			join stock s on s.w = l.w and s.i = l.i
			where x.w = $1 and x.d = $2 and s.quantity < $3`, r.W, r.D, r.Threshold).Scan(new(int))
	}
	do := [...]func(*session){orders.PlaceOrder: (*session).placeOrder,
		orders.Payment: (*session).pay, orders.OrderStatus: (*session).status,
		orders.Delivery: (*session).deliver}[r.Kind]
	for {
		err := pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			t := session{Request: r, ctx: ctx, tx: tx}
			do(&t)
			return t.err
		})
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != deadlockDetected {
			return err
		}
	}
}

func (s *session) placeOrder() {
	ws := orders.Column(s.Lines, func(l orders.Line) int { return l.SupplyW })
	is := orders.Column(s.Lines, func(l orders.Line) int { return l.I })
	query[struct{ Tax, Discount int }](s, `select tax, discount from warehouse
		join customer using (w) where w = $1 and d = $2 and c = $3`, s.W, s.D, s.C)
	items := query[orders.Item](s, `select item.* from unnest($1::int[]) with ordinality x (i, n)
		join item using (i) order by n`, is)
	if s.err == nil && len(items) < len(s.Lines) {
		s.err = orders.ErrNoItem
	}
	d := query[orders.District](s,
		`update district set nexto = nexto + 1 where w = $1 and d = $2 returning *`, s.W, s.D)
	have := query[orders.Stock](s, `select stock.* from unnest($1::int[], $2::int[]) x (w, i)
		join stock using (w, i) order by w, i for update of stock`, ws, is)
	if s.err != nil {
		return
	}
	o, sold := d[0].NextO-1, slices.Clone(s.Lines)
	for i := range sold {
		sold[i].Sell(o, i+1, items[i].Price, &have[i])
	}
	s.exec(`insert into orders values ($1, $2, $3, $4, 0, $5, $6)`,
		s.W, s.D, o, s.C, len(sold), orders.Now())
	s.exec(`insert into neworder values ($1, $2, $3)`, s.W, s.D, o)
	s.exec(`update stock s set quantity = x.q, ytd = x.y, orders = orders + 1, remote = x.r
		from unnest($1::int[], $2::int[], $3::int[], $4::int[], $5::int[]) x (w, i, q, y, r)
		where s.w = x.w and s.i = x.i`, ws, is,
		orders.Column(have, func(s orders.Stock) int { return s.Quantity }),
		orders.Column(have, func(s orders.Stock) int { return s.YTD }),
		orders.Column(have, func(s orders.Stock) int { return s.Remote }))
	s.exec(`insert into line select $1, $2, $3, n, i, w, q, a, '0001-01-01', info
		from unnest($4::int[], $5::int[], $6::int[], $7::int[], $8::text[])
		with ordinality x (i, w, q, a, info, n)`, s.W, s.D, o, is, ws,
		orders.Column(sold, func(l orders.Line) int { return l.Quantity }),
		orders.Column(sold, func(l orders.Line) int { return l.Amount }),
		orders.Column(sold, func(l orders.Line) string { return l.Info }))
}

func (s *session) customer() int {
	if s.Last == "" {
		return s.C
	}
	found := query[struct{ C int }](s, `select c from customer
		where w = $1 and d = $2 and last = $3 order by first`, s.CW, s.CD, s.Last)
	if s.err != nil {
		return 0
	}
	return found[len(found)/2].C
}

func (s *session) pay() {
	c := query[orders.Customer](s, `update customer set balance = balance - $4, paid = paid + $4,
		payments = payments + 1, data = case credit when $6 then left($5 || data, 500) else data end
		where w = $1 and d = $2 and c = $3 returning *`,
		s.CW, s.CD, s.customer(), s.Amount, fmt.Sprint(s.W, s.D, s.Amount), orders.BadCredit)
	d := query[orders.District](s,
		`update district set ytd = ytd + $3 where w = $1 and d = $2 returning *`, s.W, s.D, s.Amount)
	w := query[orders.Warehouse](s,
		`update warehouse set ytd = ytd + $2 where w = $1 returning *`, s.W, s.Amount)
	if s.err == nil {
		s.exec(`insert into history values ($1, $2, $3, $4, $5, $6, $7, $8, $9)`, s.W, s.D,
			rand.Int(), s.CW, s.CD, c[0].C, s.Amount, orders.Now(), w[0].Name+"    "+d[0].Name)
	}
}

func (s *session) status() {
	c := s.customer()
	query[orders.Customer](s, `select * from customer where w = $1 and d = $2 and c = $3`, s.W, s.D, c)
	o := query[orders.Orders](s, `select * from orders where w = $1 and d = $2 and c = $3
		order by o desc limit 1`, s.W, s.D, c)
	if s.err == nil {
		query[orders.Line](s, `select * from line where w = $1 and d = $2 and o = $3`, s.W, s.D, o[0].O)
	}
}

func (s *session) deliver() {
	var ds, os []int
	for d := 1; d <= orders.Districts; d++ {
		for _, o := range query[orders.NewOrder](s,
			`select * from neworder where w = $1 and d = $2 order by o limit 1 for update`, s.W, d) {
			ds, os = append(ds, o.D), append(os, o.O)
		}
	}
	const these = ` unnest($2::int[], $3::int[]) x (d, o) where t.w = $1 and t.d = x.d and t.o = x.o `
	s.exec(`delete from neworder t using`+these, s.W, ds, os)
	due := query[orders.Orders](s, `update orders t set carrier = $4 from`+these+`returning t.*`,
		s.W, ds, os, s.Carrier)
	owed := map[int]int{}
	for _, l := range query[struct{ D, Amount int }](s,
		`update line t set delivered = $4 from`+these+`returning t.d, t.amount`,
		s.W, ds, os, orders.Now()) {
		owed[l.D] += l.Amount
	}
	s.exec(`update customer t set balance = balance + x.a, deliveries = deliveries + 1
		from unnest($2::int[], $3::int[], $4::int[]) x (d, c, a)
		where t.w = $1 and t.d = x.d and t.c = x.c`, s.W,
		orders.Column(due, func(o orders.Orders) int { return o.D }),
		orders.Column(due, func(o orders.Orders) int { return o.C }),
		orders.Column(due, func(o orders.Orders) int { return owed[o.D] }))
}

func (s postgresOrders) Audit(ctx context.Context, w int) ([]orders.Books, error) {
	rows, _ := s.pool.Query(ctx, `select (select ytd from warehouse where w = x.w), ytd, nexto,
		o.*, l.*, n.* from district x,
		lateral (select max(o), sum(lines) from orders where w = x.w and d = x.d) o,
		lateral (select count(*) from line where w = x.w and d = x.d) l,
		lateral (select coalesce(min(o), 0), coalesce(max(o), 0), count(*) from neworder
			where w = x.w and d = x.d) n
		where w = $1`, w)
	return pgx.CollectRows(rows, pgx.RowToStructByPos[orders.Books])
}
