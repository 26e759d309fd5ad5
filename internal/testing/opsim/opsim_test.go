//go:build heavy

package opsim

import (
	"context"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/rig"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

var (
	seeds = rig.SeedFlags(testkit.BySize(1, 4, 200))
	logs  = flag.Bool("logs", false, "add the logs of the hosts to the story of a failure")
)

func TestMain(m *testing.M) {
	testkit.ManyStores()
	os.Exit(m.Run())
}

func TestSeeds(t *testing.T) { seeds.Run(t, runSeed) }

// These seeds have failed once.
func TestRegressions(t *testing.T) {
	testkit.Slow(t)
	for _, seed := range []uint64{
		198,  // the planner removed the only member with later writes before it could say so
		241,  // hosts that had only watched a lost cluster waited without a word
		297,  // an empty host kept the view of a cluster that it never joined
		439,  // a host that had begun to found a cluster followed no other as a spare
		924,  // the only voter was put back, and only a spare knew better
		927,  // a host that had watched a lost cluster helped to found the next one
		2106, // and such a host took the log of the next one
		1505, // a new host took a cluster for lost, of which it knew no voter

		100280, // a voter that was put back advised to recover from its own, older log
		100454, // hosts advised to recover on one whose directory had been replaced since
		100813, // a founder that never got the log did not count as lost
		102443, // nor did an old directory whose vote had gone to another disk
		101902, // a host that was admitted still stood by, and so did not report the loss
		200851, // a host that listed only spares of its cluster waited without a word
		202129, // and so did one that had begun to found a cluster with them
		202161, // two founders refused each other, after each had lost its companion
	} {
		rig.RunSeed(t, seed, runSeed)
	}
}

func runSeed(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) { run(t, seed) })
}

// talk is how long hosts get to find each other, and a lease to end.
const talk = 6 * time.Second

func run(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	s := &site{t: t, r: r, net: transport.NewNetwork(), root: t.TempDir(), acked: keys{}}
	for id := range strings.SplitSeq("abcde", "") {
		s.hosts = append(s.hosts, &host{id: id})
	}
	s.trace.Begin(nil)
	defer func() {
		s.trace.PrintIfFailed(t)
		for _, h := range s.hosts {
			s.close(h)
		}
	}()
	o := &operator{site: s}
	o.setUp()
	for range 1 + r.IntN(3) {
		o.split()
		o.err()
		o.pass(rig.Pick(r, time.Second, 4*time.Second))
	}
	s.trace.Add("the network is whole")
	s.net.Heal()
	time.Sleep(talk)
	s.checkOneAcknowledges()
	o.repair()
	if seed%2 == 1 { // it has numbers of its own, so that the seeds of regressions still hold
		s.startCopies(rand.New(rand.NewPCG(seed, 1)))
	}
	s.checkAllIsThere()
}

// checkOneAcknowledges fails if two clusters that have met both take a write.
func (s *site) checkOneAcknowledges() {
	took := s.write(2 * time.Second)
	for _, h := range took {
		for _, other := range took {
			if h.generation() == other.generation() || !h.Coordinator().Status().Votes {
				continue
			}
			if strings.Contains(h.peers, other.id) || s.votesWith(h, other) {
				s.describe()
				s.fail("%s lists %s, and the clusters of both acknowledge writes", h.id, other.id)
			}
		}
	}
}

func (s *site) votesWith(h, other *host) bool {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	voters, _ := h.Coordinator().Voters(ctx) // without a leader, its writes have ended too
	return slices.ContainsFunc(voters, func(p consensus.Peer) bool { return p.ID == other.id })
}

// checkAllIsThere reads, through each host, every key that any directory holds.
func (s *site) checkAllIsThere() {
	if took := s.write(10 * time.Second); len(took) != len(s.inUse()) {
		s.fail("all hosts are ready, and %d of %d take a write", len(took), len(s.inUse()))
	}
	for _, h := range s.running() {
		for _, key := range slices.Sorted(maps.Keys(s.held())) {
			if _, err := h.Node().Get(s.t.Context(), []byte(key), kv.Linearizable()); err != nil {
				s.describe()
				s.fail("a directory holds %s, and a read through %s: %v", key, h.id, err)
			}
		}
	}
}
