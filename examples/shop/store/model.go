package store

import (
	"errors"
	"net/mail"
)

// A key is one of these prefixes and an ID. Values are JSON.
const (
	Customers = "customer/"
	Emails    = "email/" // a unique index: from an address in lower case to its customer's ID
	Products  = "product/"
	Orders    = "order/"
	Transfers = "transfer/"
)

// The shop refuses a request with one of these, or with kv.ErrNotFound.
var (
	ErrExists    = errors.New("exists already")
	ErrNotEnough = errors.New("not enough")
)

// Customer buys and sells. Money is counted in cents.
type Customer struct {
	Address
	Balance int64 `json:"balance"`
}

// Address is where a customer gets mail.
type Address struct {
	Email string `json:"email"`
}

// Product is what a customer sells.
type Product struct {
	Seller string `json:"seller"`
	Price  int64  `json:"price"`
	Stock  int64  `json:"stock"`
}

// Order is a purchase.
type Order struct {
	Customer string `json:"customer"`
	Product  string `json:"product"`
	Count    int64  `json:"count"`
}

// Transfer is a payment.
type Transfer struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
}

// Report has the balances of all customers, by their IDs.
type Report struct {
	Balances map[string]int64 `json:"balances"`
	Total    int64            `json:"total"`
	Tries    int              `json:"tries"` // how many snapshots it has taken
}

// Entry is a value with its ID.
type Entry[T any] struct {
	ID    string `json:"id"`
	Value T      `json:"value"`
}

// Valid reports whether the address is well-formed.
func (a Address) Valid() bool {
	parsed, err := mail.ParseAddress(a.Email)
	return err == nil && parsed.Address == a.Email
}

// Valid reports whether the address is well-formed and the balance in range.
func (c Customer) Valid() bool { return c.Address.Valid() && inRange(c.Balance, 0) }

// Valid reports whether price and stock are in range.
func (p Product) Valid() bool { return inRange(p.Price, 0) && inRange(p.Stock, 0) }

// Valid reports whether the count is in range.
func (o Order) Valid() bool { return inRange(o.Count, 1) }

// Valid reports whether the amount is in range.
func (t Transfer) Valid() bool { return inRange(t.Amount, 1) }

const maxNumber = 1e9 // so that a price times a count fits into an int64

func inRange(n, least int64) bool { return least <= n && n <= maxNumber }
