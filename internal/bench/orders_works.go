package main

import (
	"time"

	"github.com/hessonite/kv/internal/bench/member"
)

// orderWorks measure package orders, with a twentieth of the specification's rows and 33 clients.
// With one warehouse, nearly all transactions meet at one record.
func orderWorks() []hostWork {
	const far = time.Millisecond
	all := []hostWork{
		{name: "orders-alone-one", title: "a wholesaler's five transactions on one host, flushed",
			setup: setup{warehouses: 1, alone: true}},
		{name: "orders-alone-eight", title: "the same with eight warehouses, in place of one",
			setup: setup{warehouses: 8, alone: true}, chart: panel{"Orders, one host", 13}},
		{name: "orders-far-one", title: "the wholesaler on three hosts, 1 ms apart",
			setup: setup{warehouses: 1, roundTrip: far}},
		{name: "orders-far-eight", title: "the same with eight warehouses",
			setup: setup{warehouses: 8, roundTrip: far}, chart: panel{"Orders, 1 ms apart", 14}},
		{name: "orders-one", title: "the wholesaler on three hosts, on loopback",
			setup: setup{warehouses: 1}},
		{name: "orders-eight", title: "the same with eight warehouses",
			setup: setup{warehouses: 8}, chart: panel{"Orders, on loopback", 15}},
	}
	for i := range all {
		w := &all[i]
		w.setup.entries, w.setup.flush = 5000, true
		w.do = member.Trade
		w.clients = 11
		if w.setup.alone {
			w.clients, w.at = 33, atLeader
		}
		w.longer = 2
		w.peers, w.want = []string{lanePostgres}, 1
	}
	return all
}
