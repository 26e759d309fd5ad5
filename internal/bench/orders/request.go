package orders

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
)

// Kind is one of the five transactions.
type Kind int

// The kinds.
const (
	PlaceOrder Kind = iota
	Payment
	OrderStatus
	Delivery
	StockLevel
)

// ErrNoItem rolls back one order in a hundred. Such a request counts as done.
var ErrNoItem = errors.New("no such item")

// Request is the input of a transaction. Each kind uses some of the fields.
type Request struct {
	Kind      Kind
	W, D      int
	CW, CD, C int    // the customer
	Last      string // if set, it selects the customer in the place of C
	Lines     []Line // in the order of their stock's keys

	Amount, Carrier, Threshold int
}

// skewed is the specification's NURand over 1 to n. Its constant shrinks with the rows.
func (s Size) skewed(a, n int) int { return (rand.N(a*s.Items/100_000+1)|between(1, n))%n + 1 }

// Draw returns a request of the standard mix.
func (s Size) Draw() *Request {
	r := &Request{W: between(1, s.Warehouses), D: between(1, Districts),
		C: s.skewed(1023, s.customers()), Amount: between(100, 500_000), Carrier: between(1, 10),
		Threshold: between(10, 20)}
	kind, _ := slices.BinarySearch([]int{45, 88, 92, 96, 100}, between(1, 100))
	r.Kind = Kind(kind)
	r.CW = r.W
	r.CD = r.D
	switch r.Kind {
	case PlaceOrder:
		s.drawLines(r)
		return r
	case Payment:
		if r.CW = s.elsewhere(r.W, 15); r.CW != r.W {
			r.CD = between(1, Districts)
		}
	}
	if rand.N(100) < 60 {
		r.Last = lastName(s.skewed(255, s.names()))
	}
	return r
}

// elsewhere returns w, or in so many cases of a hundred another warehouse.
func (s Size) elsewhere(w, percent int) int {
	if s.Warehouses == 1 || rand.N(100) >= percent {
		return w
	}
	return (w+rand.N(s.Warehouses-1))%s.Warehouses + 1
}

func (s Size) drawLines(r *Request) {
	for n := between(5, 15); len(r.Lines) < n; {
		l := Line{W: r.W, D: r.D, I: s.skewed(8191, s.Items), SupplyW: s.elsewhere(r.W, 1),
			Quantity: between(1, 10)}
		if !slices.ContainsFunc(r.Lines, func(o Line) bool { return o.I == l.I }) {
			r.Lines = append(r.Lines, l)
		}
	}
	if rand.N(100) == 0 {
		r.Lines[0].I = s.Items + 1
	}
	slices.SortFunc(r.Lines, func(a, b Line) int { return cmp.Or(a.SupplyW-b.SupplyW, a.I-b.I) })
}

// Sell takes a line from the stock, and completes it as line n of order o.
func (l *Line) Sell(o, n, price int, s *Stock) {
	if s.Quantity -= l.Quantity; s.Quantity < 10 {
		s.Quantity += 91
	}
	s.YTD, s.Orders = s.YTD+l.Quantity, s.Orders+1
	if l.SupplyW != l.W {
		s.Remote++
	}
	l.O = o
	l.N = n
	l.Amount = l.Quantity * price
	l.Info = s.Infos[infoSize*(l.D-1) : infoSize*l.D]
}
