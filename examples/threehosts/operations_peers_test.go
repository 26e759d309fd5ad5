//go:build openssl

package main

import (
	"context"
	"flag"
	"log"
	"net/http"
	"os/signal"
	"syscall"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhttp"
)

func init() { programs["standalone"] = standalone }

// standalone is the service before it has peers.
func standalone() {
	dir, web := flag.String("dir", "", ""), flag.String("http", "", "")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	n := orExit(kv.Open(ctx, kv.Options{Dir: *dir}))
	defer n.Close()
	go func() { log.Fatal(http.ListenAndServe(*web, handler(n, kvhttp.Health(n)))) }()
	<-ctx.Done()
}

// peerHeadings are the sections of operate.md that TestOperationsOnPeers follows.
var peerHeadings = []string{
	"From a standalone node to one peer", "Changing the peers", "Back to a standalone node",
}

// An operator changes the peers, as in TestOperations.
func TestOperationsOnPeers(t *testing.T) {
	t.Parallel()
	const alone = "standalone -dir /var/lib/store/kv -http 10.0.0.1:8001"
	var onePeer string
	procedures := []procedure{
		{peerHeadings[0], func(d *drill) {
			d.stop("n1")
			onePeer = d.todo[0]
			d.set("peers")
			d.services["n1"] = d.next("threehosts")
			d.start("n1")
		}},
		{peerHeadings[1], func(d *drill) {
			d.set("peers")
			for _, id := range peerIDs {
				d.services[id] = as(d.services["n1"], "n1", id)
			}
			d.inTurn("n2")
			d.until("kvctl plan", 0, "have other Peers")
			d.inTurn("n1", "n3")
			wait := d.next("kvctl status")
			d.do(wait)
			d.checkHosts(allPeers, allPeers)

			d.variables = append(d.variables, onePeer)
			d.inTurn("n1", "n3", "n2")
			d.do(wait)
			d.stop("n2", "n3")
			d.do(wait)
			d.checkHosts("n1", "n1")
		}},
		{peerHeadings[2], func(d *drill) {
			d.stop("n1")
			d.do(d.on("n1", d.next("kvctl standalone")))
			d.services["n1"] = alone
			d.start("n1")
		}},
	}
	page := readRunbook(t, "../../docs/tasks/operate.md")
	d := newDrill(t, installPrograms(t))
	d.prepare(readRunbook(t, "../../docs/running.md"))
	d.services["n1"] = alone
	d.start("n1")
	d.write()
	for _, p := range procedures {
		d.follow(page, p)
	}
}

// inTurn starts or restarts hosts, and waits until each is ready.
func (d *drill) inTurn(ids ...string) {
	for _, id := range ids {
		if d.running[id] != nil {
			d.stop(id)
		}
		d.start(id)
		select {
		case <-d.running[id].log.ready:
		case <-d.ctx.Done():
			d.Fatalf("%s is not ready", id)
		}
		d.write()
	}
}
