//go:build heavy

package consensus_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// hanging lets the disk of one voter at a time hang.
type hanging struct {
	id      atomic.Pointer[string]
	release chan struct{}
}

func (d *hanging) set(o *consensus.Options) {
	id := o.ID
	consensus.StallWrites(o, func() <-chan struct{} {
		if at := d.id.Load(); at != nil && *at == id {
			return d.release
		}
		return nil
	})
}

func (d *hanging) over() {
	d.id.Store(nil)
	close(d.release)
}

func hangingGroup(t *testing.T) (*group, *hanging) {
	d := &hanging{release: make(chan struct{})}
	g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
		o.Timing = consensus.ForLAN()
		if o.ID != "f" {
			d.set(o)
		}
	})
	g.all()
	decide(t, g.members["v2"], announce("a"))
	return g, d
}

// The disk of the leading voter hangs: its writes neither fail nor end. Another one leads soon.
func TestLeadersDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := hangingGroup(t)
		f := g.open("f")
		same(t, 1, f, g.members["v1"], g.members["v2"], g.members["v3"])
		settle() // nothing else is written by then
		lead := g.leaderOf(t)
		d.id.Store(&lead)
		// The first proposal may stay at the hanging voter for good.
		_, _ = f.Propose(within(t, 5*time.Second), announce("b"))
		if _, err := f.Propose(within(t, 5*time.Second), announce("b")); err != nil {
			t.Errorf("nothing is decided: %v", err)
		}
		d.over()
		decide(t, f, announce("c"))
	})
}

// The disk of a follower hangs. It shows the view of the others, and so does who watches it.
func TestFollowersDiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := hangingGroup(t)
		for g.leaderOf(t) == "v1" { // v1 has to follow, because f watches it first
			must(t, g.members["v1"].Close())
			delete(g.members, "v1")
			g.leaderOf(t)
			g.open("v1")
		}
		f := g.open("f")
		all := []*consensus.Coordinator{f, g.members["v1"], g.members["v2"], g.members["v3"]}
		same(t, 1, all...)
		settle()
		lead, slow := g.leaderOf(t), "v1"
		d.id.Store(&slow)
		decide(t, g.members[lead], announce("b"))
		settle()
		for i, c := range all {
			if n := len(c.View().Nodes); n != 2 {
				t.Errorf("coordinator %d shows %d nodes, want 2", i, n)
			}
		}
		d.over()
		same(t, 2, all...)
	})
}

// The only voter that reaches both others has a slow disk. The lead does not go to and fro.
func TestSlowVoterGetsNoLeadForItsLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Pointer[string]
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			id := o.ID
			o.Timing = consensus.ForLAN()
			consensus.StallWrites(o, func() <-chan struct{} {
				if at := slow.Load(); at == nil || *at != id {
					return nil
				}
				done := make(chan struct{})
				time.AfterFunc(200*time.Millisecond, func() { close(done) })
				return done
			})
		})
		g.all()
		decide(t, g.members["v1"], announce("a"))
		leader := g.leaderOf(t)
		others := slices.DeleteFunc([]string{"v1", "v2", "v3"},
			func(id string) bool { return id == leader })
		slow.Store(&others[0])
		for _, id := range []string{"b", "c", "d"} {
			decide(t, g.members[leader], announce(id))
			time.Sleep(time.Second)
		}

		term := g.members[leader].Status().Term
		g.network.Partition(cluster.NodeID(leader), cluster.NodeID(others[1]))
		time.Sleep(time.Minute)
		if now := g.members[leader].Status().Term; now != term {
			t.Errorf("the term has gone from %d to %d", term, now)
		}
		slow.Store(nil)
	})
}
