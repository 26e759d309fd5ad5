// Hello is the program of the README. Its arguments are its own ID and all peers:
//
//	hello a a=127.0.0.1:7001 b=127.0.0.1:7002 c=127.0.0.1:7003
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
)

func main() {
	ctx, id, peers := context.Background(), os.Args[1], os.Args[2:]
	h, err := kvhost.Open(ctx, kvhost.Recommended(kvhost.Options{
		Cluster: "bank", ID: id, Dir: "data/" + id, Peers: peers,
	}))
	if err != nil {
		log.Fatal(err)
	}
	defer h.Close()
	for range time.Tick(time.Second) {
		err := h.Node().Transact(ctx, func(tx *kv.Tx) error { // all or nothing; tx can read too
			tx.Add([]byte("balance/ann"), -7)
			tx.Add([]byte("balance/bob"), 7)
			return nil
		})
		if err != nil {
			log.Print(err)
		} else if bob, err := h.Node().Get(ctx, []byte("balance/bob")); err == nil {
			log.Printf("%s: bob has %s", id, bob)
		}
	}
}
