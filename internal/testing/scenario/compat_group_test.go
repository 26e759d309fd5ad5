//go:build heavy

package scenario

import (
	"fmt"
	"io"
	"path/filepath"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// compatGroup is a cluster that an earlier release left on disk: n1, n2 and n3, each with a voter.
// Raft's log contains their addresses. So they have the same addresses here, on a network within
// the process.
type compatGroup struct {
	dir     string
	network *transport.Network
	peers   []consensus.Peer
	ends    []transport.Transport
	voters  []*consensus.Coordinator
	nodes   []*kv.Node
}

func newCompatGroup(t *testing.T, dir string) *compatGroup {
	t.Helper()
	g := &compatGroup{dir: dir, network: transport.NewNetwork()}
	for i := range 3 {
		g.peers = append(g.peers, consensus.Peer{ID: fmt.Sprint("n", i+1), Addr: fmt.Sprint("127.0.0.1:", 27101+i)})
	}
	t.Cleanup(func() { g.close(t) })
	return g
}

// voter opens the coordinator of a node. The first three are voters, and a later one asks them.
func (g *compatGroup) voter(t *testing.T, id, addr string) {
	t.Helper()
	end, err := g.network.Listen(transport.MemoryOptions{NodeID: cluster.NodeID(id), ClusterID: "orders", Addr: addr})
	must(t, err)
	o := consensus.Options{ID: id, Transport: end, Peers: g.peers}
	if len(g.voters) < len(g.peers) {
		o.Dir = filepath.Join(g.dir, id, "raft")
	}
	v, err := consensus.Open(within(t, time.Minute), o)
	must(t, err)
	g.ends, g.voters = append(g.ends, end), append(g.voters, v)
}

// node opens the next node on its directory.
func (g *compatGroup) node(t *testing.T, id string) *kv.Node {
	t.Helper()
	i := len(g.nodes)
	n, err := kv.Open(within(t, time.Minute), kv.Options{ID: id, Dir: filepath.Join(g.dir, id, "data"), Transport: g.ends[i], Coordinator: g.voters[i]})
	must(t, err)
	g.nodes = append(g.nodes, n)
	return n
}

func closes(t *testing.T, c io.Closer) {
	t.Helper()
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

func (g *compatGroup) close(t *testing.T) {
	t.Helper()
	for i := len(g.nodes) - 1; i >= 0; i-- {
		closes(t, g.nodes[i])
	}
	for i := len(g.voters) - 1; i >= 0; i-- {
		closes(t, g.voters[i])
		closes(t, g.ends[i])
	}
	g.ends, g.voters, g.nodes = nil, nil, nil
}

// check makes all nodes join, and compares what each of them holds. It returns the primary.
func (g *compatGroup) check(t *testing.T, want compatContent) *kv.Node {
	t.Helper()
	ctx := within(t, time.Minute)
	for _, n := range g.nodes {
		must(t, n.Join(ctx, "orders"))
	}
	var primary *kv.Node
	for _, n := range g.nodes {
		want.check(t, n, kv.Linearizable()) // the primary answers, and deletes expired entries
		if n.Status().State == replica.Primary {
			primary = n
		}
	}
	if primary == nil {
		t.Fatal("there is no primary")
	}
	for _, n := range g.nodes {
		if n != primary {
			inStep(t, primary, n)
		}
		want.check(t, n, kv.EarlierData())
	}
	return primary
}

// A cluster that an earlier release left on disk starts with the members that it had, and a new
// node can follow. Raft's log is complete on n1, and begins with a snapshot on the other nodes.
func TestCompatCluster(t *testing.T) {
	eachRelease(t, func(t *testing.T, r compatRelease) {
		g, want := newCompatGroup(t, r.unpack(t, "group")), r.content(t, "group")
		for _, p := range g.peers {
			g.voter(t, p.ID, p.Addr)
		}
		for _, v := range g.voters { // each voter has the former view
			waitView(t, v, func(v cluster.View) bool { _, ok := v.GroupNamed("orders"); return ok })
		}
		before := g.voters[0].View()
		if before.Level != feature.Floor {
			t.Errorf("the feature level is %d, want %d", before.Level, feature.Floor)
		}
		for _, p := range g.peers {
			n := g.node(t, p.ID)
			if was := before.Nodes[cluster.NodeID(p.ID)]; n.Status().StoreID != was.Store {
				t.Errorf("%s had store %v, and now has %v", p.ID, was.Store, n.Status().StoreID)
			}
		}
		want.change(t, g.check(t, want))
		g.voter(t, "n4", "127.0.0.1:27104")
		g.node(t, "n4")
		g.check(t, want)
		g.close(t)

		for _, p := range g.peers {
			g.voter(t, p.ID, p.Addr)
		}
		for _, p := range g.peers {
			g.node(t, p.ID)
		}
		g.check(t, want)
	})
}

func waitView(t *testing.T, c cluster.Coordinator, ok func(cluster.View) bool) {
	t.Helper()
	for v := range c.Watch(within(t, time.Minute)) {
		if ok(v) {
			return
		}
	}
	t.Fatalf("the view is %v", c.View())
}
