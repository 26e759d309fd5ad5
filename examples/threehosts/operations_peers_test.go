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

// An operator follows the page on peers, as in TestOperations.
func TestOperationsOnPeers(t *testing.T) {
	t.Parallel()
	const alone = "standalone -dir /var/lib/store/kv -http 10.0.0.1:8001"
	var onePeer string
	procedures := []procedure{
		{"From a standalone node to one peer", func(d *drill) {
			d.stop("n1")
			onePeer = d.todo[0]
			d.set("peers")
			d.services["n1"] = d.next("threehosts")
			d.start("n1")
		}},
		{"More peers, fewer, or others", func(d *drill) {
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
		{"Back to a standalone node", func(d *drill) {
			d.stop("n1")
			d.do(d.on("n1", d.next("kvctl standalone")))
			d.services["n1"] = alone
			d.start("n1")
		}},
	}
	page := readRunbook(t, "../../docs/tasks/peers.md")
	page.prose = "" // the drill runs `kvctl plan` too
	page.checkCoverage(t, headings(map[string][]procedure{"": procedures}))

	d, operations := newDrill(t, installPrograms(t)), readRunbook(t, "../../docs/tasks/operations.md")
	d.do(operations.commands["Three hosts"][0]) // the token
	d.services["n1"] = alone
	d.start("n1")
	d.follow(operations, procedure{"Before you begin", beforeYouBegin})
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
