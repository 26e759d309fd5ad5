//go:build heavy

package consensus_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// A node that has served one cluster is started while only another one answers, as after a first
// voter has bootstrapped anew. It says so and follows nobody; when the right voter answers it goes
// on, without a restart.
func TestNodeFollowsNoOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		right := newGroup(t, 1, t.TempDir(), nil)
		decide(t, right.open("v1"), announce("a"))
		was := right.members["v1"].Status().Generation
		right.shut("v1")
		wrong := newGroup(t, 1, "", nil)
		wrong.network = right.network
		wrong.peers = []consensus.Peer{{ID: "w1", Addr: right.network.Node("w1").Addr()}}
		for _, n := range []string{"b", "c", "d"} {
			if wrong.members["w1"] == nil {
				wrong.all()
			}
			decide(t, wrong.members["w1"], announce(n))
		}
		peers := right.peers
		right.peers = []consensus.Peer{wrong.peers[0], peers[0]}
		right.opts = func(o *consensus.Options) {
			if o.ID == "f" {
				o.Generation = was
			}
		}
		f := right.open("f")
		time.Sleep(10 * time.Second)
		if n := len(f.View().Nodes); n != 0 ||
			!errors.Is(f.Status().Err, consensus.ErrOtherCluster) {
			t.Errorf("it has taken over a view of %d nodes: %v", n, f.Status())
		}
		right.peers = peers
		right.open("v1")
		decide(t, f, announce("e"))
		same(t, 2, f)
		time.Sleep(time.Second) // it may look at the wrong voter at this moment
		if s := f.Status(); s.Err != nil || s.Generation != was || s.Generation == (cluster.ID{}) {
			t.Error(s)
		}
	})
}
