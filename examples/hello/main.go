// Hello is the program of the README. Without arguments it runs alone. As one of several hosts, it
// takes its own ID and all peers:
//
//	hello a a=127.0.0.1:7001 b=127.0.0.1:7002 c=127.0.0.1:7003
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"os/signal"
	"syscall"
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

// Any host may run a job, and takes over those of a host that dies.
func invoice(ctx context.Context, n *kv.Node, job *kvqueue.Job[string]) error {
	order, err := orders.Get(n.Reader(ctx), kvtable.K(job.Value))
	if err == nil {
		log.Print("invoice for an order of shop ", order.Shop)
	}
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	shop, o := "one", kvhost.Options{Dir: "data"}
	if len(os.Args) > 1 { // one of several hosts
		shop = os.Args[1]
		o = kvhost.Options{Cluster: "shops", ID: shop, Dir: "data-" + shop, Peers: os.Args[2:]}
	}
	h, err := kvhost.Start(ctx, o, orders, kvqueue.Worker(invoices, 4, invoice))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	for {
		select {
		case <-ctx.Done():
			return // a signal has come, so close the host
		case <-time.After(time.Second):
		}
		order := Order{ID: rand.Text(), Shop: shop}
		err := h.Node().Transact(ctx, func(tx *kv.Tx) error { // the record and its job, or neither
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
