package orders

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Districts is how many districts a warehouse has.
const Districts = 10

// Size says how much data there is. The specification has 100,000 items.
type Size struct{ Warehouses, Items int }

// customers returns how many customers a district has, and as many orders at the start.
func (s Size) customers() int { return max(s.Items*3/100, 9) }

// The records, with about the sizes of the specification. W, D, C, O and I are the numbers of a
// warehouse, district, customer, order and item. Money is in cents, and rates are in 1/10,000.
type (
	// Warehouse has the sum of its payments in YTD, for "year to date".
	Warehouse struct {
		W, Tax, YTD   int
		Name, Address string
	}
	// District numbers its orders.
	District struct {
		W, D, Tax, YTD, NextO int
		Name, Address         string
	}
	// Customer belongs to a district.
	Customer struct {
		W, D, C, Discount, Balance, Paid, Payments, Deliveries int
		First, Last, Address, Credit, Data                     string
	}
	// History is one payment.
	History struct {
		W, D, ID, CW, CD, C, Amount int
		Date                        time.Time
		Data                        string
	}
	// Orders is one order. The singular is a keyword of SQL.
	Orders struct {
		W, D, O, C, Carrier, Lines int
		Date                       time.Time
	}
	// NewOrder is an order that is not delivered yet.
	NewOrder struct{ W, D, O int }
	// Line is the N-th line of an order.
	Line struct {
		W, D, O, N, I, SupplyW, Quantity, Amount int
		Delivered                                time.Time
		Info                                     string
	}
	// Item never changes.
	Item struct {
		I, Price   int
		Name, Data string
	}
	// Stock is what a warehouse has of an item.
	Stock struct {
		W, I, Quantity, YTD, Orders, Remote int
		Infos, Data                         string // Infos has infoSize letters for each district
	}
)

const infoSize = 24

// Now returns the time as every store can keep it.
func Now() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }

// Column returns one value for each row.
func Column[T, V any](rows []T, f func(T) V) (values []V) {
	for _, row := range rows {
		values = append(values, f(row))
	}
	return values
}

func between(least, most int) int { return least + rand.N(most-least+1) }

func text(least, most int) string {
	b := make([]byte, between(least, most))
	for i := range b {
		b[i] = 'a' + byte(rand.N(26))
	}
	return string(b)
}

func lastName(i int) string { return fmt.Sprintf("NAME%03dSON", i) }

// Rows returns the first rows of a warehouse, or the items for warehouse 0.
func (s Size) Rows(w int) (rows []any) {
	for i := 1; i <= s.Items; i++ {
		if w == 0 {
			rows = append(rows, Item{i, between(100, 10000), text(14, 24), text(26, 50)})
		} else {
			rows = append(rows, Stock{W: w, I: i, Quantity: between(10, 100), Data: text(26, 50),
				Infos: text(Districts*infoSize, Districts*infoSize)})
		}
	}
	if w == 0 {
		return rows
	}
	paid := s.customers() * firstPayment
	rows = append(rows, Warehouse{w, between(0, 2000), Districts * paid, text(6, 10), text(40, 70)})
	for d := 1; d <= Districts; d++ {
		rows = append(rows,
			District{w, d, between(0, 2000), paid, s.customers() + 1, text(6, 10), text(40, 70)})
		for i, buyer := range rand.Perm(s.customers()) {
			rows = append(rows, s.customerRows(w, d, i+1)...)
			rows = append(rows, s.orderRows(w, d, i+1, buyer+1)...)
		}
	}
	return rows
}

// firstPayment is what each customer has paid at the start.
const firstPayment = 1000

func (s Size) customerRows(w, d, number int) []any {
	c := Customer{W: w, D: d, C: number, Discount: between(0, 5000), Balance: -firstPayment,
		Paid: firstPayment, Payments: 1, First: text(8, 16), Last: lastName(number%s.names() + 1),
		Address: text(60, 90), Credit: "GC", Data: text(300, 500)}
	if rand.N(10) == 0 {
		c.Credit = BadCredit
	}
	return []any{c, History{w, d, rand.Int(), w, d, number, firstPayment, Now(), text(12, 24)}}
}

// BadCredit is the Credit of a customer whose Data lists the last payments.
const BadCredit = "BC"

// names returns how many last names there are.
func (s Size) names() int { return s.customers() / 3 }

// orderRows returns an order. The last three in ten are not delivered.
func (s Size) orderRows(w, d, number, buyer int) (rows []any) {
	o, delivered := Orders{w, d, number, buyer, between(1, 10), between(5, 15), Now()}, Now()
	if number > s.customers()*7/10 {
		o.Carrier = 0
		delivered = time.Time{}
		rows = append(rows, NewOrder{w, d, number})
	}
	for n := 1; n <= o.Lines; n++ {
		rows = append(rows, Line{w, d, number, n, between(1, s.Items), w, 5, between(1, 9999),
			delivered, text(infoSize, infoSize)})
	}
	return append(rows, o)
}
