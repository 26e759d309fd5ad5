// A rolling update and a rollback, on tables with references, a sum, a unique index and a sequence.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("references", deployWithReferences)
	orders["trade"] = startTrading
	orders["check-shop"] = checkShop
}

// Each host writes and deletes all the while, except during its own restart.
func deployWithReferences(s *site) {
	s.found(old, old, old)
	for _, id := range peerIDs {
		s.do(id, "trade")
	}
	for _, program := range []string{today, old, today} {
		for _, id := range peerIDs {
			s.number(id, "unload")
			s.replace(id, program)
			s.do(id, "trade")
		}
		for _, id := range peerIDs {
			s.number(id, "unload")
		}
		s.do("a", "check-shop")
		for _, id := range peerIDs {
			s.do(id, "trade")
		}
	}
	for _, id := range peerIDs {
		s.number(id, "unload")
	}
}

type customer struct {
	ID    int
	Email string
}

type invoice struct {
	No       int64
	Customer int
}

type item struct {
	Invoice    int64
	Pos, Cents int
}

// block keeps its customer from being deleted.
type block struct{ Customer int }

const (
	customerCount   = 12
	itemsPerInvoice = 3
)

var (
	customers = kvtable.New("customers", func(c customer) key { return k(c.ID) })
	invoices  = kvtable.New("invoices", func(i invoice) key { return k(i.No) })
	items     = kvtable.New("items", func(i item) key { return k(i.Invoice, i.Pos) })
	blocks    = kvtable.New("blocks", func(h block) key { return k(h.Customer) })

	_       = customers.Unique("email", func(c customer) key { return k(c.Email) })
	revenue = items.Sum("revenue", func(i item) (key, int64) { return k("all"), int64(i.Cents) })
	numbers = kvtable.NewSequence("numbers", invoices)

	_ = kvtable.Refer(invoices, "customer", customers,
		func(i invoice) key { return k(i.Customer) }, kvtable.Cascade)
	_ = kvtable.Refer(items, "invoice", invoices,
		func(i item) key { return k(i.Invoice) }, kvtable.Cascade)
	_ = kvtable.Refer(blocks, "customer", customers,
		func(h block) key { return k(h.Customer) }, kvtable.Restrict)
)

// shop has the tables, parents first.
var shop = []interface {
	kv.Part
	Check(context.Context, *kv.Node) (kvtable.Report, error)
}{customers, invoices, items, blocks}

func startTrading(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	for _, table := range shop {
		if err := table.Prepare(ctx, h.Node()); err != nil {
			return nil, err
		}
	}
	return nil, repeat(func(ctx context.Context) error {
		id := rand.N(customerCount)
		step := [...]func(*kv.Tx, int) error{sell, sell, sell, erase, blockOrRelease}[rand.N(5)]
		return h.Node().Transact(ctx, func(tx *kv.Tx) error { return step(tx, id) })
	})
}

func sell(tx *kv.Tx, id int) error {
	if err := customers.Put(tx, customer{id, fmt.Sprint(id, "@x")}); err != nil {
		return err
	}
	no, err := numbers.Next(tx, k())
	if err == nil {
		err = invoices.Insert(tx, invoice{no, id})
	}
	for pos := 0; pos < itemsPerInvoice && err == nil; pos++ {
		err = items.Insert(tx, item{no, pos, 1})
	}
	return err
}

func erase(tx *kv.Tx, id int) error {
	_, notBlocked := blocks.Get(tx, k(id))
	err := customers.Delete(tx, k(id))
	switch {
	case notBlocked != nil:
		return err
	case err == nil:
		return fmt.Errorf("customer %d was deleted past a block", id)
	case errors.Is(err, kvtable.ErrReferenced):
		return nil
	}
	return err
}

func blockOrRelease(tx *kv.Tx, id int) error {
	if _, err := blocks.Get(tx, k(id)); err == nil {
		return blocks.Delete(tx, k(id))
	}
	if err := blocks.Put(tx, block{id}); !errors.Is(err, kvtable.ErrDangling) {
		return err
	}
	return nil
}

// checkShop must find nothing to repair, no orphan, and all items of each invoice.
func checkShop(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	var records []int
	for i, table := range shop {
		report, err := table.Check(ctx, h.Node())
		if err != nil || report != (kvtable.Report{Records: report.Records}) {
			return nil, fmt.Errorf("table %d: got %+v, %v", i+1, report, err)
		}
		records = append(records, report.Records)
	}
	total, err := revenue.Get(h.Node().Reader(ctx), k("all"))
	want := records[1] * itemsPerInvoice
	if err != nil || want == 0 || records[2] != want || total.Sum != int64(want) {
		return nil, fmt.Errorf("got %v records, and the total %+v, %v", records, total, err)
	}
	return nil, nil
}
