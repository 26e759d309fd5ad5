package kvhost_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"

	"github.com/hessonite/kv/kvhost"
)

// A client host uses a cluster without holding data. Here the cluster is one peer in this process.
func ExampleStart_clientHost() {
	ctx := context.Background()
	peers, stop := startPeer(ctx)
	defer stop()

	w, err := kvhost.Start(ctx, kvhost.Options{Cluster: "orders", Peers: peers})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()

	fmt.Println(w.Node().Add(ctx, []byte("jobs"), 1))
	// Output: 1 <nil>
}

func startPeer(ctx context.Context) (peers []string, stop func()) {
	dir, err := os.MkdirTemp("", "orders")
	if err != nil {
		log.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	peers = []string{"a=" + free.Addr().String()}
	free.Close()
	h, err := kvhost.Open(ctx, kvhost.Options{Cluster: "orders", ID: "a", Dir: dir, Peers: peers})
	if err != nil {
		log.Fatal(err)
	}
	return peers, func() {
		h.Close()
		os.RemoveAll(dir)
	}
}
