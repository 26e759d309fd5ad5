package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/bench/screens"
	"github.com/hessonite/kv/kvtable"
)

// kvBookings is this library as a screens.BookingStore.
type kvBookings struct {
	member.Store
	node *kv.Node

	bookings                              *kvtable.Table[screens.Booking]
	byStart, byPrice, byStatus, byChannel *kvtable.Index[screens.Booking]
	byGuest                               *kvtable.Index[screens.Booking]
	words                                 *kvtable.Search[screens.Booking]
}

func openBookings(ctx context.Context, store member.Store, n *kv.Node) (member.Store, error) {
	type (
		key     = kvtable.Key
		booking = screens.Booking
	)
	k := kvtable.K
	t := kvtable.New("bookings", func(b booking) key { return k(b.Hotel, b.ID) },
		kvtable.Options[booking]{Partitioned: true})
	s := &kvBookings{Store: store, node: n, bookings: t}
	s.byStart = t.Index("start", func(b booking) key { return k(b.Hotel, b.Start) })
	s.byPrice = t.Index("price", func(b booking) key { return k(b.Hotel, b.Price) })
	s.byStatus = t.Index("status", func(b booking) key { return k(b.Hotel, b.Status, b.Start) })
	s.byChannel = t.Index("channel", func(b booking) key { return k(b.Hotel, b.Channel, b.Start) })
	s.byGuest = t.Index("guest", func(b booking) key { return k(b.Hotel, strings.ToLower(b.Guest)) })
	t.Index("room", func(b booking) key { return k(b.Hotel, b.Room, b.Start) })
	t.Index("created", func(b booking) key { return k(b.Hotel, b.Created) })
	s.words = kvtable.NewSearch("words", t,
		func(b booking) (key, string) { return k(b.Hotel), b.Guest })
	return s, t.Prepare(ctx, n)
}

func (s *kvBookings) LoadBookings(ctx context.Context, all []screens.Booking) error {
	if _, err := s.bookings.Load(ctx, s.node, withoutErrors(all)); err != nil {
		return err
	}
	return s.fillCache(ctx, len(all))
}

// fillCache writes and reads other keys. For 40,000 of them, that is more than a cache can hold.
func (s *kvBookings) fillCache(ctx context.Context, count int) error {
	value := make([]byte, 2<<10)
	key := func(i int) []byte { return fmt.Appendf(nil, "other/%d", i) }
	const atOnce = 500
	for first := 0; first < count; first += atOnce {
		err := s.node.Transact(ctx, func(tx *kv.Tx) error {
			for i := first; i < min(first+atOnce, count); i++ {
				tx.Set(key(i), value)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	for i := range count {
		if _, err := s.node.Get(ctx, key(i)); err != nil {
			return err
		}
	}
	return nil
}

func (s *kvBookings) ListBookings(
	ctx context.Context, f screens.BookingForm,
) (screens.BookingPage, error) {
	q := kvtable.Query{Limit: screens.PerPage, Reverse: true}
	page, total, err := s.selection(f).ListWithTotal(s.node.Reader(ctx), q)
	return screens.BookingPage{Rows: page.Items, Total: total}, err
}

// selection builds each screen alike, as the manual does.
func (s *kvBookings) selection(f screens.BookingForm) kvtable.Selection[screens.Booking] {
	k, hotel := kvtable.K, kvtable.K(screens.Hotel)
	order := s.byStart
	switch f.Order {
	case screens.ByPrice:
		order = s.byPrice
	case screens.ByGuest:
		order = s.byGuest
	}
	sel := s.bookings.In(hotel).OrderBy(order, hotel)
	if !f.Since.IsZero() {
		sel = sel.And(s.byStart.Range(hotel, k(f.Since), k(f.Until)))
	}
	if f.LeastPrice > 0 {
		sel = sel.And(s.byPrice.Range(hotel, k(f.LeastPrice), kvtable.Key{}))
	}
	if f.Status != "" {
		sel = sel.And(s.byStatus.In(k(screens.Hotel, f.Status)))
	}
	if f.Words != "" {
		sel = sel.And(s.words.Match(hotel, f.Words))
	}
	if f.NeedsCall {
		sel = sel.AndAny(s.byStatus.In(k(screens.Hotel, "cancelled")),
			s.byChannel.In(k(screens.Hotel, "phone")))
	}
	return sel
}
