//go:build promtool

package kvprom_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvprom"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// raftCluster is three voters, each with a node.
type raftCluster struct {
	network *transport.Network
	voters  []*consensus.Coordinator
	nodes   []*kv.Node
}

// onRaft returns a scraped cluster in which n1 leads a group and n2 follows.
func (j *job) onRaft() raftCluster {
	c := raftCluster{network: transport.NewNetwork(transport.WithRefusedDials())}
	var peers []consensus.Peer
	var ends []transport.Transport
	for _, id := range []string{"n1", "n2", "n3"} {
		end := c.network.Node(cluster.NodeID(id))
		j.Cleanup(func() { end.Close() })
		peers, ends = append(peers, consensus.Peer{ID: id, Addr: end.Addr()}), append(ends, end)
	}
	for i, p := range peers {
		v, err := consensus.Open(within(j, patience), consensus.Options{ID: p.ID,
			Transport: ends[i], Peers: peers, Volatile: true, ManualFailover: true})
		must(j, err)
		j.Cleanup(func() { v.Close() })
		c.voters = append(c.voters, v)
	}
	for i, p := range peers {
		n, err := kv.Open(within(j, patience),
			kv.Options{ID: p.ID, Transport: ends[i], Coordinator: c.voters[i],
				Patience: time.Second})
		must(j, err)
		j.Cleanup(func() { n.Close() })
		c.nodes = append(c.nodes, n)
	}
	j.joins(c.nodes[0])
	j.joins(c.nodes[1])
	j.scrapes(registry(j, c.nodes...))
	return c
}

func deadVoter(j *job) {
	c := j.onRaft()
	j.insists(func() error { return c.nodes[1].Detach(within(j, patience)) })
	c.voters[1].Close()
}

func deadVoters(j *job) {
	c := j.onRaft()
	c.voters[1].Close()
	c.voters[2].Close()
	j.keeps(func() { j.writes(c.nodes[0]) })
}

// elections cuts off each leader, until the others have chosen the next one.
func elections(j *job) {
	c := j.onRaft()
	for range 50 {
		last := c.leaderOtherThan(j, "", 3)
		c.network.Isolate(cluster.NodeID(last))
		c.leaderOtherThan(j, last, 2)
		c.network.Heal()
		if j.has(anyAlert(j.alerts...)) {
			return
		}
	}
}

// leaderOtherThan waits until that many voters agree on one.
func (c raftCluster) leaderOtherThan(j *job, last string, agreeing int) (leader string) {
	if !eventually(func() bool {
		followers := map[string]int{}
		return slices.ContainsFunc(c.voters, func(v *consensus.Coordinator) bool {
			leader = v.Status().Leader
			followers[leader]++
			return leader != "" && leader != last && followers[leader] == agreeing
		})
	}) {
		j.Fatalf("no leader follows %q", last)
	}
	return leader
}

// host opens a host, which is the only peer if o has none. It returns the peers too.
func (j *job) host(o kvhost.Options) (h *kvhost.Host, peers []string) {
	j.insists(func() error { // another process may take the port
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(j, err)
		l.Close()
		o := o
		o.Cluster, o.Dir, o.Advertise = j.name, j.TempDir(), l.Addr().String()
		if o.Peers == nil {
			o.Peers = []string{o.ID + "=" + o.Advertise}
		}
		peers = o.Peers
		h, err = kvhost.Open(within(j, patience), o)
		return err
	})
	j.Cleanup(func() { h.Close() })
	must(j, h.Ready(within(j, patience)))
	return h, peers
}

func (j *job) scrapesHosts(hosts ...*kvhost.Host) {
	r := registry(j)
	for _, h := range hosts {
		must(j, r.Register(kvprom.NewHost(h.Nodes)))
	}
	j.scrapes(r)
}

// hostsGrow shows that a spare host and a slow move raise nothing. Then copies lack.
func hostsGrow(j *job) {
	o := kvhost.Options{ID: "a", SplitFloor: 1 << 10,
		Node: kv.Options{SyncBytesPerSecond: 64 << 10}}
	a, peers := j.host(o)
	o.ID, o.Peers = "b", peers
	b, _ := j.host(o)
	j.fills(a.Node(), 64)
	for _, n := range []*kv.Node{a.Node(), b.Node()} {
		eventually(func() bool { return n.View().Placement.Copies != 0 })
	}
	j.scrapesHosts(a, b)
	j.insists(func() error { return a.SetSpread(within(j, patience), true) })
	j.sees("sum(hessonite_can_write{JOB}) >= 2")
	j.neverRaised("NoReplica", "NoInSyncReplica", "ReplicaOutOfSync", "ReplicaGaveUp",
		"CopiesLacking", "OneVoterShort")
	j.insists(func() error { return a.Pause(within(j, patience)) })
	j.insists(func() error { return a.SetCopies(within(j, patience), 2) })
}

func wrongClock(j *job) {
	c := kvtest.NewHosts(j, 3)
	j.scrapesHosts(c.Host(0))
	c.ShiftClock(0, time.Hour)
}

// twoClocks leaves two voters, whose clocks are wrong in different ways.
func twoClocks(j *job) {
	c := kvtest.NewHosts(j, 3)
	j.scrapesHosts(c.Host(0))
	c.Kill(2)
	c.ShiftClock(0, time.Hour)
	c.ShiftClock(1, 2*time.Hour)
}

// certificateFor replaces the certificate of a running host by one that ends soon.
func certificateFor(left time.Duration) func(*job) {
	return func(j *job) {
		cert, key := filepath.Join(j.TempDir(), "a.pem"), filepath.Join(j.TempDir(), "a.key")
		files := transport.TLSFiles{CertFile: cert, KeyFile: key, CAFile: cert}
		j.issues(files, 365*24*time.Hour)
		h, _ := j.host(kvhost.Options{ID: "a", TLSFiles: files})
		j.scrapesHosts(h)
		j.issues(files, left)
	}
}

func (j *job) issues(files transport.TLSFiles, left time.Duration) {
	public, private, err := ed25519.GenerateKey(nil)
	must(j, err)
	c := &x509.Certificate{DNSNames: []string{"a"}, IsCA: true, BasicConstraintsValid: true,
		URIs:      []*url.URL{transport.NodeURI(j.name, "a")},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(left)}
	cert, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
	must(j, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must(j, err)
	for name, block := range map[string]*pem.Block{
		files.CertFile: {Type: "CERTIFICATE", Bytes: cert},
		files.KeyFile:  {Type: "PRIVATE KEY", Bytes: key},
	} {
		must(j, os.WriteFile(name, pem.EncodeToMemory(block), 0o600))
	}
}
