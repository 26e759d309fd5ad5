package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/bench/member"
	"github.com/hessonite/kv/internal/bench/orders"
	"github.com/hessonite/kv/kvtable"
)

// kvOrders is this library as an orders.Store. The transactions follow the specification, and use
// GetMany for lists. They avoid no busy record by a sum or by Peek.
type kvOrders struct {
	member.Store
	node *kv.Node
	all  []anyTable

	items      *kvtable.Table[orders.Item]
	warehouses *kvtable.Table[orders.Warehouse]
	districts  *kvtable.Table[orders.District]
	customers  *kvtable.Table[orders.Customer]
	history    *kvtable.Table[orders.History]
	orders     *kvtable.Table[orders.Orders]
	newOrders  *kvtable.Table[orders.NewOrder]
	lines      *kvtable.Table[orders.Line]
	stock      *kvtable.Table[orders.Stock]
	byName     *kvtable.Index[orders.Customer]
	byCustomer *kvtable.Index[orders.Orders]
}

// anyTable is a table without its type. put ignores the rows of other tables.
type anyTable struct {
	prepare func(context.Context, *kv.Node) error
	put     func(tx *kv.Tx, row any) error
}

// ordersTable declares a table. All but the items are partitioned by their warehouse.
func ordersTable[T any](s *kvOrders, name string, id func(T) kvtable.Key) *kvtable.Table[T] {
	t := kvtable.New(name, id, kvtable.Options[T]{Partitioned: name != "items"})
	s.all = append(s.all, anyTable{t.Prepare, func(tx *kv.Tx, row any) error {
		if v, ok := row.(T); ok {
			return t.Put(tx, v)
		}
		return nil
	}})
	return t
}

func openOrders(ctx context.Context, m member.Store, n *kv.Node) (*kvOrders, error) {
	type key = kvtable.Key
	s, k := &kvOrders{Store: m, node: n}, kvtable.K
	s.items = ordersTable(s, "items", func(v orders.Item) key { return k(v.I) })
	s.warehouses = ordersTable(s, "warehouses", func(v orders.Warehouse) key { return k(v.W) })
	s.districts = ordersTable(s, "districts", func(v orders.District) key { return k(v.W, v.D) })
	s.customers = ordersTable(s, "customers", func(v orders.Customer) key { return k(v.W, v.D, v.C) })
	s.history = ordersTable(s, "history", func(v orders.History) key { return k(v.W, v.D, v.ID) })
	s.orders = ordersTable(s, "orders", func(v orders.Orders) key { return k(v.W, v.D, v.O) })
	s.newOrders = ordersTable(s, "new", func(v orders.NewOrder) key { return k(v.W, v.D, v.O) })
	s.lines = ordersTable(s, "lines", func(v orders.Line) key { return k(v.W, v.D, v.O, v.N) })
	s.stock = ordersTable(s, "stock", func(v orders.Stock) key { return k(v.W, v.I) })
	s.byName = s.customers.Index("name",
		func(v orders.Customer) key { return k(v.W, v.D, v.Last, v.First) })
	s.byCustomer = s.orders.Index("customer",
		func(v orders.Orders) key { return k(v.W, v.D, v.C, v.O) })
	for _, t := range s.all {
		if err := t.prepare(ctx, s.node); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *kvOrders) LoadRows(ctx context.Context, rows []any) error {
	return s.node.Transact(ctx, func(tx *kv.Tx) (err error) {
		for _, row := range rows {
			for i := 0; i < len(s.all) && err == nil; i++ {
				err = s.all[i].put(tx, row)
			}
		}
		return err
	})
}

func (s *kvOrders) Transact(ctx context.Context, r *orders.Request) error {
	switch r.Kind {
	case orders.PlaceOrder:
		return s.node.Transact(ctx, func(tx *kv.Tx) error { return s.placeOrder(tx, r) })
	case orders.Payment:
		return s.node.Transact(ctx, func(tx *kv.Tx) error { return s.pay(tx, r) })
	case orders.Delivery:
		return s.node.Transact(ctx, func(tx *kv.Tx) error { return s.deliver(tx, r) })
	case orders.OrderStatus:
		return s.node.ReadTransact(ctx, func(tx *kv.ReadTx) error { return s.status(tx, r) })
	}
	_, err := s.lowStock(s.node.Reader(ctx), r) // the specification asks only for committed data
	return err
}

func (s *kvOrders) placeOrder(tx *kv.Tx, r *orders.Request) error {
	itemIDs := orders.Column(r.Lines, func(l orders.Line) kvtable.Key { return kvtable.K(l.I) })
	stockIDs := orders.Column(r.Lines,
		func(l orders.Line) kvtable.Key { return kvtable.K(l.SupplyW, l.I) })
	_, errW := s.warehouses.Get(tx, kvtable.K(r.W))
	_, errC := s.customers.Get(tx, kvtable.K(r.W, r.D, r.C))
	items, errI := s.items.GetMany(tx, itemIDs...)
	if err := errors.Join(errW, errC, errI); err != nil {
		return err
	} else if len(items) < len(r.Lines) {
		return orders.ErrNoItem
	}
	d, errD := s.districts.Update(tx, kvtable.K(r.W, r.D),
		func(d *orders.District) error { d.NextO++; return nil })
	have, errS := s.stock.GetMany(tx, stockIDs...)
	if err := errors.Join(errD, errS); err != nil {
		return err
	}
	o := orders.Orders{W: r.W, D: r.D, O: d.NextO - 1, C: r.C, Lines: len(r.Lines),
		Date: orders.Now()}
	err := errors.Join(s.orders.Insert(tx, o),
		s.newOrders.Insert(tx, orders.NewOrder{W: o.W, D: o.D, O: o.O}))
	for i, l := range r.Lines {
		stock := have[stockIDs[i]]
		l.Sell(o.O, i+1, items[itemIDs[i]].Price, &stock)
		err = errors.Join(err, s.stock.Put(tx, stock), s.lines.Insert(tx, l))
	}
	return err
}

func (s *kvOrders) customer(from kv.Reader, r *orders.Request) (orders.Customer, error) {
	if r.Last == "" {
		return s.customers.Get(from, kvtable.K(r.CW, r.CD, r.C))
	}
	page, err := s.byName.List(from, kvtable.Query{Prefix: kvtable.K(r.CW, r.CD, r.Last)})
	if err != nil {
		return orders.Customer{}, err
	}
	return page.Items[len(page.Items)/2], nil
}

func (s *kvOrders) pay(tx *kv.Tx, r *orders.Request) error {
	c, err := s.customer(tx, r)
	if err != nil {
		return err
	}
	c.Balance -= r.Amount
	c.Paid += r.Amount
	c.Payments++
	if c.Credit == orders.BadCredit {
		c.Data = fmt.Sprintf("%.500s", fmt.Sprint(r.W, r.D, r.Amount, c.Data))
	}
	errC := s.customers.Put(tx, c)
	d, errD := s.districts.Update(tx, kvtable.K(r.W, r.D),
		func(d *orders.District) error { d.YTD += r.Amount; return nil })
	w, errW := s.warehouses.Update(tx, kvtable.K(r.W),
		func(w *orders.Warehouse) error { w.YTD += r.Amount; return nil })
	return errors.Join(errC, errD, errW, s.history.Insert(tx, orders.History{W: r.W, D: r.D,
		ID: rand.Int(), CW: c.W, CD: c.D, C: c.C, Amount: r.Amount, Date: orders.Now(),
		Data: w.Name + "    " + d.Name}))
}

func lineIDs(o orders.Orders) (ids []kvtable.Key) {
	for n := 1; n <= o.Lines; n++ {
		ids = append(ids, kvtable.K(o.W, o.D, o.O, n))
	}
	return ids
}

func (s *kvOrders) status(tx *kv.ReadTx, r *orders.Request) error {
	c, err := s.customer(tx, r)
	if err != nil {
		return err
	}
	last, err := s.byCustomer.List(tx,
		kvtable.Query{Prefix: kvtable.K(c.W, c.D, c.C), Reverse: true, Limit: 1})
	if err == nil {
		_, err = s.lines.GetMany(tx, lineIDs(last.Items[0])...)
	}
	return err
}

func (s *kvOrders) deliver(tx *kv.Tx, r *orders.Request) error {
	var orderIDs, customerIDs, allLines []kvtable.Key
	for d := 1; d <= orders.Districts; d++ {
		for o, err := range s.newOrders.All(tx, kvtable.Query{Prefix: kvtable.K(r.W, d), Limit: 1}) {
			if err != nil {
				return err
			}
			orderIDs = append(orderIDs, kvtable.K(o.W, o.D, o.O))
		}
	}
	due, err := s.orders.GetMany(tx, orderIDs...)
	for id, o := range due {
		o.Carrier = r.Carrier
		err = errors.Join(err, s.newOrders.Delete(tx, id), s.orders.Put(tx, o))
		customerIDs = append(customerIDs, kvtable.K(o.W, o.D, o.C))
		allLines = append(allLines, lineIDs(o)...)
	}
	sent, errL := s.lines.GetMany(tx, allLines...)
	owed := map[int]int{}
	for _, l := range sent {
		l.Delivered, owed[l.D] = orders.Now(), owed[l.D]+l.Amount
		err = errors.Join(err, s.lines.Put(tx, l))
	}
	buyers, errC := s.customers.GetMany(tx, customerIDs...)
	for _, c := range buyers {
		c.Balance, c.Deliveries = c.Balance+owed[c.D], c.Deliveries+1
		err = errors.Join(err, s.customers.Put(tx, c))
	}
	return errors.Join(err, errL, errC)
}

// lowStock counts the items of a district's last twenty orders of which little is left.
func (s *kvOrders) lowStock(from kv.Reader, r *orders.Request) (int, error) {
	d, err := s.districts.Get(from, kvtable.K(r.W, r.D))
	if err != nil {
		return 0, err
	}
	ids := map[kvtable.Key]bool{}
	for l, err := range s.lines.All(from, kvtable.Query{Prefix: kvtable.K(r.W, r.D),
		Since: kvtable.K(d.NextO - 20), Until: kvtable.K(d.NextO)}) {
		if err != nil {
			return 0, err
		}
		ids[kvtable.K(r.W, l.I)] = true
	}
	low, err := s.stock.GetMany(from, slices.Collect(maps.Keys(ids))...)
	maps.DeleteFunc(low, func(_ kvtable.Key, s orders.Stock) bool { return s.Quantity >= r.Threshold })
	return len(low), err
}

func (s *kvOrders) Audit(ctx context.Context, w int) (all []orders.Books, _ error) {
	from := s.node.Reader(ctx)
	house, err := s.warehouses.Get(from, kvtable.K(w))
	for d := 1; d <= orders.Districts && err == nil; d++ {
		q := kvtable.Query{Prefix: kvtable.K(w, d)}
		district, errD := s.districts.Get(from, q.Prefix)
		rows, errL := s.lines.Count(from, q)
		b := orders.Books{WarehouseYTD: house.YTD, YTD: district.YTD, NextO: district.NextO,
			LineRows: rows, MinNew: district.NextO}
		err = errors.Join(errD, errL)
		for o, e := range s.orders.All(from, q) {
			b.MaxO = max(b.MaxO, o.O)
			b.Lines += o.Lines
			err = errors.Join(err, e)
		}
		for o, e := range s.newOrders.All(from, q) {
			b.MinNew = min(b.MinNew, o.O)
			b.MaxNew = max(b.MaxNew, o.O)
			b.News++
			err = errors.Join(err, e)
		}
		all = append(all, b)
	}
	return all, err
}
