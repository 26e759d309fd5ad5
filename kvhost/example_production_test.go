package kvhost_test

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvarchive"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvhttp"
)

// A host in production has a log, an address for operators, and a continuous backup.
func Example_production() {
	id := flag.String("id", "", "this host, by its ID in -peers")
	dir := flag.String("dir", "", "directory for this host's data")
	peers := flag.String("peers", "", "all hosts, as ID=HOST:PORT,…")
	operators := flag.String("http", "127.0.0.1:8001", "address for operators")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := runHost(ctx, *id, *dir, *operators, strings.Split(*peers, ",")); err != nil {
		log.Fatal(err)
	}
}

func runHost(ctx context.Context, id, dir, operators string, peers []string) error {
	h, err := kvhost.Start(ctx, kvhost.Options{
		Cluster: "orders", ID: id, Dir: dir, Peers: peers, Log: slog.Default(), Parts: parts,
	},
		kvhost.Serve(":8080", kvhttp.AdminOptions{}, routes),
		kvhost.ServeOperators(operators, kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}, nil),
		kvarchive.Part(kvarchive.Dir("/mnt/archive"), kvarchive.Options{})) // shared by all hosts
	if err != nil {
		return err
	}
	<-ctx.Done()
	return h.Close() // requests and jobs end, and a primary hands over
}

// parts are the tables, workers and periodic jobs of the service.
var parts []kv.Part

func routes(n *kv.Node) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := n.Add(r.Context(), []byte("visits"), 1); err != nil {
			http.Error(w, err.Error(), kvhttp.StatusCode(err))
		}
	})
}
