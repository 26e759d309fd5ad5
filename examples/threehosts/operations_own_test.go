//go:build openssl

package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/kvhttp"
	"github.com/hessonite/kv/transport"
)

func init() { programs["ownhost"] = ownHost }

// ownHost is the service without kvhost. It leaves Join to the operator.
func ownHost() {
	text := func(name string) *string { return flag.String(name, "", "") }
	id, dir, peers := text("id"), text("dir"), text("peers")
	listen, web := text("listen"), text("http")
	voter, manual := flag.Bool("voter", false, ""), flag.Bool("manual", false, "")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	logger := kv.SlogLogger(slog.Default())
	t := orExit(transport.ListenTCP(*listen,
		transport.TCPOptions{NodeID: cluster.NodeID(*id), ClusterID: "orders"}))
	o := consensus.Options{
		ID: *id, Dir: filepath.Join(*dir, "raft"), Transport: t, Voter: *voter, Logger: logger,
	}
	o.ManualFailover = *manual
	for entry := range strings.SplitSeq(*peers, ",") {
		id, addr, _ := strings.Cut(entry, "=")
		o.Peers = append(o.Peers, consensus.Peer{ID: id, Addr: addr})
	}
	c := orExit(consensus.Open(ctx, o))
	defer c.Close()
	n := orExit(kv.Open(ctx, kv.Options{
		ID: *id, Dir: filepath.Join(*dir, "data"), Transport: t, Coordinator: c, Logger: logger,
	}))
	mux := handler(n, kvhttp.Health(n))
	mux.Handle("/admin/", kvhttp.Admin(n, kvhttp.AdminOptions{Token: os.Getenv("KVCTL_TOKEN")}))
	go func() { log.Fatal(http.ListenAndServe(*web, mux)) }()
	<-ctx.Done()
	end, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	log.Print("shut down: ", n.Shutdown(end))
}

func orExit[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// ownDrills follow the documentation of package consensus.
var ownDrills = map[string][]procedure{
	"members without kvhost": {
		{"Manual failover", manualFailover}, // from here on, no primary changes by itself
		{"Adding a host", ownAddHost},
		{"Removing and replacing a host", ownRemoveHost},
		{"Backup and restore", ownBackupAndRestore},
		{"The disk of a node", ownLostDiskOfNode},
	},
	"voters without kvhost": {
		{"A quorum that is lost", ownQuorumLost},
		{"The disk of a voter", ownLostDiskOfVoter},
	},
}

func ownService(id string) string {
	return as("ownhost -id n0 -listen 10.0.0.0:7001 -http 10.0.0.0:8001", "n0", id) +
		" -dir /var/lib/store/kv -peers n1=10.0.0.1:7001,n2=10.0.0.2:7001,n3=10.0.0.3:7001"
}

func ownThreeHosts(d *drill) {
	d.run("(umask")
	d.set("export KVCTL_TOKEN")
	for _, id := range peerIDs {
		d.services[id] = ownService(id)
	}
	d.start(peerIDs...)
	d.listens(peerIDs...)
	for range peerIDs {
		d.run("kvctl join")
	}
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func ownAddHost(d *drill) {
	d.services["n4"] = ownService("n4") + " -voter -manual"
	d.start("n4")
	d.listens("n4")
	d.set("export KVCTL_ADDR")
	d.run("kvctl join")
	d.run("kvctl voters add")
	d.checkHosts("n1 n2 n3 n4", "n1 n2 n3 n4")
}

func ownRemoveHost(d *drill) {
	d.run("kvctl voters remove")
	d.stop("n4")
	d.run("kvctl forget")
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
}

func ownLostDiskOfNode(d *drill) {
	d.do("kvctl handover n2") // a node that has failed leads nothing
	d.says(d.run("kvctl reset"), "n2 has dropped its data")
	d.run("kvctl join")
	d.checkHosts(allPeers, allPeers)
}

func ownBackupAndRestore(d *drill) {
	d.run("kvctl backup")
	d.running["n1"].put(d.ctx, d.T, "after the backup")
	ids := d.roles()
	for _, order := range []string{"detach", "detach", "reset", "restore",
		"replicate", "replicate"} {
		d.do(cast(d.next("kvctl "+order), ids))
	}
	d.run("kvctl status -wait healthy")
	d.checkHosts(allPeers, allPeers)
	d.checkRestored()
}

func ownLostDiskOfVoter(d *drill) {
	d.stop("n2")
	d.lose("n2", "raft")
	d.start("n2")
	d.until("kvctl status", 1, "Voter n2 has lost its disk")
	d.run("kvctl voters remove")
	d.report("healthy")
	d.checkHosts(allPeers, "n1 n3")
}

func ownQuorumLost(d *drill) {
	d.kill("n1", "n2")
	d.stop("n3")
	d.do(d.on("n3", d.next("kvctl verify")))
	d.do(d.on("n3", d.next("kvctl recover")))
	for _, id := range peerIDs[:2] {
		d.lose(id, "")
		d.services[id] += " -voter"
	}
	d.start("n3", "n1", "n2")
	d.listens(peerIDs...)
	for _, order := range []string{"voters add", "voters add", "join", "join", "status"} {
		d.run("kvctl " + order)
	}
	d.checkHosts(allPeers, allPeers)
}

func manualFailover(d *drill) {
	for _, id := range peerIDs {
		d.services[id] += " -manual"
	}
	d.restartEach("kvctl status -wait healthy", peerIDs...)
	ids := d.roles()
	d.kill(ids[0])
	d.until(d.next("kvctl status"), 1, "kvctl failover n")
	d.says(d.do(cast(d.next("kvctl failover"), ids)), "No acknowledged write was lost")
	d.start(ids[0])
	d.report("healthy")
}
