//go:build heavy

package consensus

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// electorate is a set of voters that stand by. Each has one letter as its ID.
type electorate struct {
	*testing.T
	net        *transport.Network
	dir, peers string
	up         map[string]*Coordinator
}

func withElectorate(t *testing.T, peers string, f func(*electorate)) {
	synctest.Test(t, func(t *testing.T) {
		e := &electorate{t, transport.NewNetwork(), t.TempDir(), peers, map[string]*Coordinator{}}
		e.start(peers)
		e.settle("", peers)
		f(e)
	})
}

func (e *electorate) start(ids string) {
	for id := range strings.SplitSeq(ids, "") {
		o := Options{ID: id, Dir: filepath.Join(e.dir, id),
			Transport: e.net.Node(cluster.NodeID(id)),
			Readmit:   true, StandBy: true, Voter: !strings.Contains(e.peers, id)}
		private.Of(&o).NoFlush = true
		for p := range strings.SplitSeq(e.peers, "") {
			o.Peers = append(o.Peers, Peer{p, "mem://" + p})
		}
		c, err := Open(e.Context(), o)
		if err != nil {
			e.Fatal(err)
		}
		e.Cleanup(func() { c.Close(); o.Transport.Close() })
		e.up[id] = c
	}
}

func (e *electorate) kill(id string) {
	e.net.Kill(cluster.NodeID(id))
	e.up[id].Close()
	delete(e.up, id)
}

// step lets the leader take one step, and returns the nodes that have server IDs then.
func (e *electorate) step(leaving string) string {
	e.Helper()
	var able []Peer
	for _, id := range slices.Sorted(maps.Keys(e.up)) {
		if !strings.Contains(leaving, id) {
			able = append(able, Peer{id, "mem://" + id})
		}
	}
	var servers []string
	for _, c := range e.up {
		if c.leads() == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(e.Context(), 2*time.Second)
		defer cancel()
		_ = c.MoveVotes(ctx, strings.Split(leaving, ""), able)
		margin := 0
		for _, s := range c.raft().Servers() {
			servers = append(servers, s.ID.Node())
			if s.Votes && e.up[s.ID.Node()] != nil {
				margin++
			} else if s.Votes {
				margin--
			}
		}
		if margin <= 0 {
			e.Fatalf("no majority of %v runs", c.raft().Servers())
		}
		break
	}
	slices.Sort(servers)
	return strings.Join(servers, "")
}

// settle takes steps until just these nodes have votes, and every node knows its part.
func (e *electorate) settle(leaving, want string) {
	e.Helper()
	for try, good := 0, 0; good < 3; try++ {
		time.Sleep(500 * time.Millisecond)
		servers := e.step(leaving)
		good++
		for id, c := range e.up {
			s, votes := c.Status(), strings.Contains(want, id)
			if servers != want || s.Err != nil || s.Leader == "" || s.Votes != votes ||
				s.StandsBy == votes {
				good = 0
				if try > 100 {
					e.Fatalf("%q are listed, want %q; %s: %#v", servers, want, id, s)
				}
			}
		}
	}
}

func TestScenario66VotesMove(t *testing.T) {
	testkit.Slow(t)
	withElectorate(t, "abc", func(e *electorate) {
		e.settle("a", "abc") // it has nowhere to go
		e.start("def")
		e.settle("", "abc")
		e.settle("abc", "def") // the leader is among them
		e.start("g")           // it knows only peers, which have no votes
		e.settle("abc", "def")

		e.kill("d")
		if err := os.RemoveAll(filepath.Join(e.dir, "d")); err != nil {
			e.Fatal(err)
		}
		e.start("d")
		e.settle("abc", "def")

		e.settle("", "abc")
		e.kill("b")
		e.settle("b", "acd") // for the second time
		e.start("b")
		e.settle("b", "acd")
		e.settle("", "abc")
	})
}

func TestRemovedVoterDoesNotCampaign(t *testing.T) {
	withElectorate(t, "abc", func(e *electorate) {
		e.start("d")
		e.kill("c") // so its log never shows the removal
		e.settle("c", "abd")
		e.start("c")
		e.settle("c", "abd")
		campaigns := func() bool {
			a, _ := e.up["c"].listed("a")
			_, sender, _ := e.up["c"].raft().Internals()
			return !errors.Is(sender.RequestPreVote(raft.ServerID(a.ID),
				raft.ServerAddress(a.Address),
				&raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}), errStandsBy)
		}
		time.Sleep(10 * time.Second)
		if campaigns() {
			e.Error("it campaigns while the leader says that it is not listed")
		}
		e.kill("b")
		e.kill("d")
		time.Sleep(10 * time.Second)
		if !campaigns() {
			e.Error("it relies on the word of a leader that is gone")
		}
	})
}

func TestScenario66StandInDies(t *testing.T) {
	withElectorate(t, "abcde", func(e *electorate) {
		e.start("fg")
		e.kill("a")
		e.kill("b")
		e.settle("", "abcde")
		leader := e.up[e.up["c"].Status().Leader]
		if s, _ := leader.listed("c"); !errors.Is(leader.removeServer(e.Context(), s.ID),
			cluster.ErrRefused) {
			e.Fatal("a vote was removed that the majority needs")
		}
		if servers := e.step("a"); servers != "abcdef" {
			e.Fatalf("%q are listed", servers)
		}
		e.kill("f")
		e.settle("a", "bcdeg")
	})
}

// The nodes of a host must not stay on an old view when its vote moves away: a group may be handed
// over to one of them at that moment.
func TestRemovedVoterKeepsUpWithTheView(t *testing.T) {
	withElectorate(t, "abc", func(e *electorate) {
		e.start("d")
		e.settle("a", "bcd")
		for e.step("") != "abc" {
			time.Sleep(10 * time.Millisecond)
		}
		v, err := e.up["b"].Propose(e.Context(), cluster.Announce{
			Node: cluster.NodeInfo{ID: "n", Incarnation: 1, Store: cluster.NewStoreID()}})
		if err != nil {
			e.Fatal(err)
		}
		time.Sleep(cluster.ForLAN().Lease / 2)
		if got := e.up["d"].View().Version; got != v.Version {
			e.Errorf("the removed voter is at view %d of %d", got, v.Version)
		}
	})
}
