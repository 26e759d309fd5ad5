// Hello is the program of the README. Its arguments are its own ID and all peers:
//
//	hello a a=127.0.0.1:7001 b=127.0.0.1:7002 c=127.0.0.1:7003
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvqueue"
	"github.com/hessonite/kv/kvtable"
)

type Order struct{ ID, Shop string }

var (
	orders   = kvtable.New("orders", func(o Order) kvtable.Key { return kvtable.K(o.ID) })
	invoices = kvqueue.New[string]("invoices", kvqueue.Options{})
)

func main() {
	ctx := context.Background()
	id := os.Args[1]
	peers := os.Args[2:]
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "shop", ID: id, Dir: "data/" + id, Peers: peers,
	}))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	n := h.Node()

	// Any host may run a job, and takes over those of a host that dies.
	go invoices.Work(ctx, n, 4, func(ctx context.Context, job *kvqueue.Job[string]) error {
		order, err := orders.Get(n.Reader(ctx), kvtable.K(job.Value))
		if err == nil {
			log.Printf("%s: invoice for an order of shop %s", id, order.Shop)
		}
		return err
	})
	for range time.Tick(time.Second) {
		order := Order{ID: rand.Text(), Shop: id}
		err := n.Transact(ctx, func(tx *kv.Tx) error { // the record and its job, or neither
			if err := orders.Insert(tx, order); err != nil {
				return err
			}
			return invoices.Put(tx, order.ID)
		})
		if err != nil {
			log.Print(err)
		}
	}
}
