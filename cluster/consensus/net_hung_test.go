//go:build heavy

package consensus_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// hang lets a coordinator be as one whose process is stopped: it takes connections, and says
// nothing.
func (g *group) hang(id string) {
	for other := range g.ends {
		if other != id {
			g.network.Hang(cluster.NodeID(id), cluster.NodeID(other))
		}
	}
}

// asker is three voters with the default timing, and one that only asks them.
func asker(t *testing.T) (g *group, f *consensus.Coordinator) {
	g = newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
	g.all()
	f = g.open("f")
	decide(t, f, announce("a"))
	same(t, 1, f)
	return g, f
}

// The voter that shows its view hangs: another does after a lease or two.
func TestWatchedVoterHangs(t *testing.T) {
	for _, id := range []string{"v1", "v2", "v3"} {
		synctest.Test(t, func(t *testing.T) {
			g, f := asker(t)
			g.hang(id)
			other := g.members["v1"]
			if id == "v1" {
				other = g.members["v2"]
			}
			began := time.Now()
			decide(t, other, announce("b"))
			decided := time.Now()
			same(t, 2, f)
			if took := time.Since(began); time.Since(decided) > 2*cluster.DefaultLease ||
				took > 5*time.Second {
				t.Errorf("%s hangs: it was seen %v after it was decided, which took %v", id,
					time.Since(decided), decided.Sub(began))
			}
		})
	}
}

// The voter that shows its view has lost its leader and all others, and does answer: it is left for
// one that has not.
func TestWatchedVoterIsCutOff(t *testing.T) {
	for _, id := range []string{"v1", "v2", "v3"} {
		synctest.Test(t, func(t *testing.T) {
			g, f := asker(t)
			for _, p := range g.peers {
				if p.ID != id {
					g.network.Hang(cluster.NodeID(id), cluster.NodeID(p.ID))
				}
			}
			other := g.members["v1"]
			if id == "v1" {
				other = g.members["v2"]
			}
			decide(t, other, announce("b"))
			decided := time.Now()
			same(t, 2, f)
			if took := time.Since(decided); took > 3*cluster.DefaultLease {
				t.Errorf("%s is cut off: it was seen %v after it was decided", id, took)
			}
		})
	}
}

// What the leader was asked when it began to hang is known to be open after a lease or two, however
// long the caller would wait, and the next leader is found.
func TestAskedLeaderHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, f := asker(t)
		g.hang(g.leaderOf(t))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if _, err := f.Propose(ctx, announce("b")); !errors.Is(err, cluster.ErrUnavailable) {
			t.Errorf("the leader hangs: %v", err)
		}
		if took := time.Since(began); took > 2*cluster.DefaultLease {
			t.Errorf("it was waited for for %v", took)
		}
		decide(t, f, announce("c"))
		if took := time.Since(began); took > 4*cluster.DefaultLease {
			t.Errorf("the next decision came after %v", took)
		}
	})
}
