//go:build heavy && !race

package consensus_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/transport"
)

// Not with the race detector: hashicorp/raft reads a voter's ID without its lock while it takes
// over the new address. The ID stays the same, so that does no harm.

// All voters come back at new addresses, and are told them. There is no leader to whom they could
// say so. Once there is one, its log gets the new addresses.
func TestAllVotersMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.all()
		decide(t, g.members["v1"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
		g.peers = g.move(t)
		g.all()
		decide(t, g.members["v1"], announce("b"))
		same(t, 2, g.members["v1"], g.members["v2"], g.members["v3"])
		settle()
		list, err := g.members["v1"].Voters(within(t, time.Minute))
		must(t, err)
		if !slices.Equal(list, g.peers) {
			t.Errorf("the log has %v, they are at %v", list, g.peers)
		}
	})
}

// The list of voters has a wrong address, which gets into the log. When it is corrected, host by
// host, the third voter comes in, and the log is corrected too.
func TestWrongAddressIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		right := g.peers
		g.peers = slices.Clone(right)
		g.peers[2].Addr = "mem://nowhere"
		g.all()
		decide(t, g.members["v1"], announce("a"))
		settle()
		g.peers = right
		for _, id := range []string{"v3", "v1", "v2"} {
			g.shut(id)
			g.open(id)
			decide(t, g.members["v2"], announce(id))
		}
		settle()
		list, err := g.members["v1"].Voters(within(t, time.Minute))
		must(t, err)
		if s := g.members["v3"].Status(); !slices.Equal(list, right) || !s.Votes || s.Err != nil {
			t.Errorf("the log has %v, and the third voter is %v", list, s)
		}
	})
}

// A voter that an operator has removed while it was away stays out, also if it comes back
// elsewhere.
func TestRemovedVoterThatMovedStaysOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.all()
		decide(t, g.members["v1"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
		g.shut("v3")
		must(t, g.members["v1"].RemoveVoter(within(t, time.Minute), "v3"))
		must(t, g.ends["v3"].Close())
		end, err := g.network.Listen(transport.MemoryOptions{NodeID: "v3", Addr: "mem://new-v3"})
		must(t, err)
		g.ends["v3"], g.peers[2].Addr = end, end.Addr()
		g.open("v3")
		settle()
		list, err := g.members["v1"].Voters(within(t, time.Minute))
		must(t, err)
		if len(list) != 2 {
			t.Errorf("the voters are %v", list)
		}
		if s := g.members["v3"].Status(); s.Votes || !errors.Is(s.Err, consensus.ErrRemoved) {
			t.Errorf("the removed voter says: votes %v, %v", s.Votes, s)
		}
	})
}

// All voters, and one that only follows, are told the new addresses, and not who is there.
func TestAllVotersMovedToSeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seeds []string
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) { o.Seeds = seeds })
		g.all()
		decide(t, g.members["v1"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
		for _, p := range g.move(t) {
			seeds = append(seeds, p.Addr)
		}
		g.all()
		decide(t, g.members["v1"], announce("b"))
		f := g.open("f")
		decide(t, f, announce("c"))
		same(t, 3, g.members["v1"], g.members["v2"], g.members["v3"], f)
	})
}

// move closes all voters, gives them new addresses, and returns these.
func (g *group) move(t *testing.T) []consensus.Peer {
	moved := slices.Clone(g.peers)
	for i, p := range moved {
		g.shut(p.ID)
		must(t, g.ends[p.ID].Close())
		end, err := g.network.Listen(transport.MemoryOptions{NodeID: cluster.NodeID(p.ID),
			Addr: "mem://new-" + p.ID})
		must(t, err)
		g.ends[p.ID], moved[i].Addr = end, end.Addr()
	}
	return moved
}
