// Package store has the records of the shop, and all its transactions.
package store

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// Store keeps the shop. The function of a transaction may run again, so it changes only tx.
type Store struct{ Node *kv.Node }

// AddCustomer adds a customer, with an e-mail address that no other has.
func (s Store) AddCustomer(ctx context.Context, id string, c Customer) error {
	return s.create(ctx, Customers+id, c, func(tx *kv.Tx) error {
		return insert(tx, Emails+strings.ToLower(c.Email), id)
	})
}

// SetEmail changes a customer's address, and frees the old one.
func (s Store) SetEmail(ctx context.Context, id string, to Address) error {
	return s.Node.Transact(ctx, func(tx *kv.Tx) error {
		return change(tx, Customers+id, func(c *Customer) error {
			tx.Delete([]byte(Emails + strings.ToLower(c.Email)))
			c.Email = to.Email
			return insert(tx, Emails+strings.ToLower(c.Email), id)
		})
	})
}

// AddProduct adds a product.
func (s Store) AddProduct(ctx context.Context, id string, p Product) error {
	return s.create(ctx, Products+id, p, func(*kv.Tx) error { return nil })
}

// Order takes goods from the stock, and pays their seller.
func (s Store) Order(ctx context.Context, id string, o Order) error {
	return s.create(ctx, Orders+id, o, func(tx *kv.Tx) error {
		return change(tx, Products+o.Product, func(p *Product) error {
			if p.Stock -= o.Count; p.Stock < 0 {
				return fmt.Errorf("%w stock of %s", ErrNotEnough, o.Product)
			}
			return pay(tx, Transfer{From: o.Customer, To: p.Seller, Amount: o.Count * p.Price})
		})
	})
}

// Transfer moves money from one customer to another.
func (s Store) Transfer(ctx context.Context, id string, t Transfer) error {
	return s.create(ctx, Transfers+id, t, func(tx *kv.Tx) error { return pay(tx, t) })
}

// Report returns all balances as they were at one moment.
func (s Store) Report(ctx context.Context) (Report, error) {
	for tries := 1; ; tries++ {
		r := Report{Balances: map[string]int64{}, Tries: tries}
		err := s.Node.Snapshot(ctx, []byte(Customers), func(tx *kv.ReadTx) error {
			all, err := collect[Customer](Customers, tx.Scan([]byte(Customers)))
			for _, c := range all {
				r.Balances[c.ID], r.Total = c.Value.Balance, r.Total+c.Value.Balance
			}
			return err
		})
		// A failover or a split ends a snapshot, and a slow group keeps it from beginning.
		if !errors.Is(err, kv.ErrVersionGone) && !errors.Is(err, kv.ErrBusy) {
			return r, err
		}
		time.Sleep(100 * time.Millisecond) // the next Snapshot notices if ctx has ended
	}
}

// Page returns the next n entries of a prefix after an ID, in the order of their IDs.
func Page[T any](ctx context.Context, s Store, prefix, after string, n int) ([]Entry[T], error) {
	return collect[T](prefix, s.Node.Scan(ctx, []byte(prefix),
		kv.Sorted(), kv.After([]byte(prefix+after)), kv.Limit(n)))
}

// create stores a value under a new key, together with what f does. So a caller may repeat a
// request whose outcome it does not know: ErrExists says that it has happened.
func (s Store) create(ctx context.Context, key string, v any, f func(*kv.Tx) error) error {
	return s.Node.Transact(ctx, func(tx *kv.Tx) error {
		if err := insert(tx, key, v); err != nil {
			return err
		}
		return f(tx)
	})
}

func pay(tx *kv.Tx, t Transfer) error {
	return cmp.Or(credit(tx, t.From, -t.Amount), credit(tx, t.To, t.Amount))
}

func credit(tx *kv.Tx, id string, amount int64) error {
	return change(tx, Customers+id, func(c *Customer) error {
		if c.Balance += amount; c.Balance < 0 {
			return fmt.Errorf("%w money of %s", ErrNotEnough, id)
		}
		return nil
	})
}

func insert(tx *kv.Tx, key string, v any) error {
	if _, err := tx.Get([]byte(key)); err == nil {
		return fmt.Errorf("%s %w", key, ErrExists)
	} else if !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	return put(tx, key, v)
}

func change[T any](tx *kv.Tx, key string, f func(*T) error) error {
	b, err := tx.Get([]byte(key))
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	var v T
	if err := json.Unmarshal(b, &v); err != nil {
		return err
	}
	if err := f(&v); err != nil {
		return err
	}
	return put(tx, key, v)
}

func put(tx *kv.Tx, key string, v any) error {
	b, err := json.Marshal(v)
	tx.Set([]byte(key), b) // an error drops all writes
	return err
}

func collect[T any](prefix string, scan iter.Seq2[kv.Item, error]) ([]Entry[T], error) {
	all := []Entry[T]{}
	for it, err := range scan {
		e := Entry[T]{ID: strings.TrimPrefix(string(it.Key), prefix)}
		if err = cmp.Or(err, json.Unmarshal(it.Value, &e.Value)); err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}
