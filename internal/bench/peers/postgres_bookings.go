package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/hessonite/kv/internal/bench/screens"
	"github.com/jackc/pgx/v5"
)

const bookingsTable = `
create table bookings (hotel uuid, id uuid, room uuid, guest text, email text, status text,
	channel text, price bigint, start timestamptz, created timestamptz, note text,
	words tsvector generated always as (to_tsvector('simple', guest)) stored)`

const bookingsIndexes = `
alter table bookings add primary key (hotel, id);
create index on bookings (hotel, start, id);
create index on bookings (hotel, price, id);
create index on bookings (hotel, status, start, id);
create index on bookings (hotel, channel, start, id);
create index on bookings (hotel, lower(guest), id);
create index on bookings (hotel, room, start, id);
create index on bookings (hotel, created, id);
create extension btree_gin;
create index on bookings using gin (hotel, words)`

const bookingColumns = "hotel,id,room,guest,email,status,channel,price,start,created,note"

// bookingFields returns the fields for bookingColumns.
func bookingFields(b *screens.Booking) []any {
	type id = [16]byte // which the driver sends in binary
	return []any{(*id)(&b.Hotel), (*id)(&b.ID), (*id)(&b.Room), &b.Guest, &b.Email, &b.Status,
		&b.Channel, &b.Price, &b.Start, &b.Created, &b.Note}
}

// LoadBookings ends with a vacuum, so that a count needs only an index.
func (s *postgresStore) LoadBookings(ctx context.Context, all []screens.Booking) error {
	if _, err := s.pool.Exec(ctx, bookingsTable); err != nil {
		return err
	}
	rows := pgx.CopyFromSlice(len(all), func(i int) ([]any, error) {
		return bookingFields(&all[i]), nil
	})
	_, err := s.pool.CopyFrom(ctx, pgx.Identifier{"bookings"}, strings.Split(bookingColumns, ","), rows)
	if err != nil {
		return err
	}
	if _, err := s.pool.Exec(ctx, bookingsIndexes); err != nil {
		return err
	}
	_, err = s.pool.Exec(ctx, "vacuum analyze")
	return err
}

// ListBookings sends the page and the count together, as prepared statements.
func (s *postgresStore) ListBookings(
	ctx context.Context, f screens.BookingForm,
) (screens.BookingPage, error) {
	from, args := bookingsFrom(f)
	order := map[screens.BookingOrder]string{screens.ByStart: "start", screens.ByPrice: "price",
		screens.ByGuest: "lower(guest)"}[f.Order]
	var batch pgx.Batch
	var page screens.BookingPage
	batch.Queue(fmt.Sprintf("select %s %s order by %s desc, id desc limit %d",
		bookingColumns, from, order, screens.PerPage), args...,
	).Query(func(rows pgx.Rows) error {
		var b screens.Booking
		_, err := pgx.ForEachRow(rows, bookingFields(&b), func() error {
			page.Rows = append(page.Rows, b)
			return nil
		})
		return err
	})
	batch.Queue("select count(*) "+from, args...).
		QueryRow(func(row pgx.Row) error { return row.Scan(&page.Total) })
	err := s.pool.SendBatch(ctx, &batch).Close()
	return page, err
}

// bookingsFrom returns the part of a statement that selects the rows, and its arguments.
func bookingsFrom(f screens.BookingForm) (from string, args []any) {
	from, args = "from bookings where hotel = $1", []any{[16]byte(screens.Hotel)}
	and := func(wanted bool, condition string, arg any) {
		if wanted {
			args = append(args, arg)
			from += " and " + fmt.Sprintf(condition, len(args))
		}
	}
	and(!f.Since.IsZero(), "start >= $%d", f.Since)
	and(!f.Since.IsZero(), "start < $%d", f.Until)
	and(f.LeastPrice > 0, "price >= $%d", f.LeastPrice)
	and(f.Status != "", "status = $%d", f.Status)
	and(f.Words != "", "words @@ to_tsquery('simple', $%d)",
		strings.ReplaceAll(f.Words, " ", " & ")+":*")
	if f.NeedsCall {
		from += " and (status = 'cancelled' or channel = 'phone')"
	}
	return from, args
}
