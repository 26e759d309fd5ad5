package screens

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	"uuid"
)

// This file has the second set of screens, those of a service for hotels.

// Hotel is the tenant whose bookings are read.
var Hotel = uuid.MustParse("6f1c2a9e-53b7-4d08-9c41-7be0a5d3f812")

// Booking is a row of a screen. Its JSON has about 500 bytes.
type Booking struct {
	Hotel, ID, Room uuid.UUID
	Guest, Email    string
	Status, Channel string
	Price           int64
	Start, Created  time.Time
	Note            string
}

// year returns the first moment of a year. The bookings start in those from 2022 to 2025.
func year(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }

// NewBookings returns so many bookings, always the same. Every second one is of Hotel.
func NewBookings(count int) []Booking {
	r := rand.New(rand.NewPCG(3, 4))
	newID := func() uuid.UUID {
		var id uuid.UUID
		binary.BigEndian.PutUint64(id[:8], r.Uint64())
		binary.BigEndian.PutUint64(id[8:], r.Uint64())
		return id
	}
	var hotels, rooms [50]uuid.UUID
	for i := range hotels {
		hotels[i], rooms[i] = newID(), newID()
	}
	statuses := strings.Fields("paid paid paid paid paid paid paid open open cancelled")
	channels := strings.Fields("web web web web web web agent agent agent phone")
	hours := int(year(2026).Sub(year(2022)).Hours())
	all := make([]Booking, count)
	for i, person := range NewData(count).People {
		b := Booking{Hotel: Hotel, ID: newID(), Room: rooms[r.IntN(len(rooms))],
			Guest: person.Name, Email: person.Email, Price: 50 + r.Int64N(1000),
			Status: statuses[r.IntN(len(statuses))], Channel: channels[r.IntN(len(channels))],
			Start: year(2022).Add(time.Duration(r.IntN(hours)) * time.Hour),
			Note:  strings.Repeat(fmt.Sprintf("%016x ", r.Uint64()), 10)}
		b.Created = b.Start.AddDate(0, 0, -r.IntN(90))
		if i%2 == 1 {
			b.Hotel = hotels[r.IntN(len(hotels))]
		}
		all[i] = b
	}
	return all
}

// BookingForm is what the user has filled in. Each filter is optional.
type BookingForm struct {
	Since, Until  time.Time // of the start; both or none
	LeastPrice    int64
	Status, Words string
	// NeedsCall keeps the bookings that are cancelled, or were made by phone.
	NeedsCall bool
	Order     BookingOrder
}

// BookingOrder is what a screen sorts by, from the greatest down. Ties go by ID.
type BookingOrder int

// The orders.
const (
	ByStart BookingOrder = iota
	ByPrice
	ByGuest // in lower case
)

// BookingPage is what a screen shows: the first page, and the total.
type BookingPage struct {
	Rows  []Booking
	Total int
}

// BookingStore is a store that has the screens of bookings.
type BookingStore interface {
	LoadBookings(ctx context.Context, all []Booking) error
	ListBookings(ctx context.Context, f BookingForm) (BookingPage, error)
}

// BookingScreen is a form that is measured.
type BookingScreen struct {
	Name, Title string
	Form        BookingForm
}

// BookingScreens returns the screens. A year has a quarter of the bookings, and 30 % cost at least
// 750.
func BookingScreens() []BookingScreen {
	from, to := year(2024), year(2025)
	return []BookingScreen{
		{"all", "all, by date", BookingForm{}},
		{"year", "a year, by date", BookingForm{Since: from, Until: to}},
		{"guest", "a year, by name", BookingForm{Since: from, Until: to, Order: ByGuest}},
		{"month", "a month, a status and a word, by price", BookingForm{Since: from,
			Until: from.AddDate(0, 1, 0), Status: "paid", Words: "mar", Order: ByPrice}},
		{"ranges", "a year and a least price, by date",
			BookingForm{Since: from, Until: to, LeastPrice: 750}},
		{"wide", "two years and most prices, by name",
			BookingForm{Since: year(2023), Until: to, LeastPrice: 350, Order: ByGuest}},
		{"any", "a year, cancelled or by phone, by date",
			BookingForm{Since: from, Until: to, NeedsCall: true}},
	}
}

// Page returns what the form must show, by a loop over all bookings.
func (f BookingForm) Page(all []Booking) BookingPage {
	var rows []Booking
	for _, b := range all {
		if f.selects(&b) {
			rows = append(rows, b)
		}
	}
	slices.SortFunc(rows, func(a, b Booking) int {
		return cmp.Or(f.Order.compare(&b, &a), bytes.Compare(b.ID[:], a.ID[:]))
	})
	return BookingPage{slices.Clone(rows[:min(len(rows), PerPage)]), len(rows)}
}

func (f BookingForm) selects(b *Booking) bool {
	switch {
	case b.Hotel != Hotel, b.Price < f.LeastPrice:
		return false
	case !f.Since.IsZero() && (b.Start.Before(f.Since) || !b.Start.Before(f.Until)):
		return false
	case f.Status != "" && b.Status != f.Status:
		return false
	case f.NeedsCall && b.Status != "cancelled" && b.Channel != "phone":
		return false
	}
	return Person{Name: b.Guest}.hasWords(f.Words)
}

func (o BookingOrder) compare(a, b *Booking) int {
	switch o {
	case ByPrice:
		return cmp.Compare(a.Price, b.Price)
	case ByGuest:
		return cmp.Compare(strings.ToLower(a.Guest), strings.ToLower(b.Guest))
	}
	return a.Start.Compare(b.Start)
}

// Shows reports whether two pages have the same bookings in the same order, and the same total.
func (p BookingPage) Shows(other BookingPage) bool {
	return p.Total == other.Total &&
		slices.EqualFunc(p.Rows, other.Rows, func(a, b Booking) bool { return a.ID == b.ID })
}
