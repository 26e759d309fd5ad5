package main

import "github.com/hessonite/kv/internal/bench/member"

// orderWorks measure package orders, with a twentieth of the specification's rows and 33 clients.
// With one warehouse, nearly all transactions meet at one record.
func orderWorks() []hostWork {
	all := []hostWork{
		{name: "orders-one", title: "a wholesaler's five transactions, one warehouse, flushed",
			setup: setup{warehouses: 1}, chart: panel{"Orders, one warehouse", 10}},
		{name: "orders-eight", title: "the same with eight warehouses",
			setup: setup{warehouses: 8}, chart: panel{"Orders, eight warehouses", 11}},
	}
	for i := range all {
		w := &all[i]
		w.setup.entries, w.setup.flush = 5000, true
		w.do = member.Trade
		w.clients = 11
		w.longer = 2
		w.warms = true
		w.peers, w.want = []string{lanePostgres}, 1
	}
	return all
}
