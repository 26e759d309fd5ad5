//go:build heavy

package consensus_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var diskSeeds = flag.Uint64("disk-seeds", testkit.BySize[uint64](2, 2, 20),
	"how many seeds TestDisksComeAndGo runs")

// Voters are killed, cut off, emptied, and given old disks back, at any step of an admission. No
// decided command is lost, all show one history, and in the end all vote. A seed fixes the faults
// that are drawn, but not Raft's timeouts.
func TestDisksComeAndGo(t *testing.T) {
	testkit.Slow(t)
	for seed := range *diskSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShuffle(t, seed)
				for step := range testkit.BySize(20, 20, 60) {
					s.fault(step)
					s.propose(step)
					time.Sleep(time.Duration(1+s.r.IntN(1<<(4+s.r.IntN(8)))) * time.Millisecond)
					for _, c := range s.members {
						s.check(c, consensus.Decided(c))
					}
				}
				s.finish()
			})
		})
	}
}

type shuffle struct {
	*group
	r          *rand.Rand
	generation cluster.ID
	history    map[uint64]string // the view of each version
	decided    []cluster.NodeID
	shelf      map[string][]string // old disks
	swapped    map[string]bool     // hosts whose disk may have no vote; always a minority
}

func newShuffle(t *testing.T, seed uint64) *shuffle {
	g := readmitting(t, 3+2*int(seed%2))
	s := &shuffle{group: g, r: rand.New(rand.NewPCG(seed, 1)),
		generation: g.members["v1"].Status().Generation,
		history:    map[uint64]string{}, shelf: map[string][]string{}, swapped: map[string]bool{}}
	for i, a := range g.peers {
		for _, b := range g.peers[:i] {
			g.network.Delay(cluster.NodeID(a.ID), cluster.NodeID(b.ID),
				time.Duration(1+s.r.IntN(10))*time.Millisecond)
		}
	}
	return s
}

func (s *shuffle) pick() string { return s.peers[s.r.IntN(len(s.peers))].ID }

func (s *shuffle) fault(step int) {
	id := s.pick()
	switch n := s.r.IntN(10); {
	case s.members[id] == nil:
		s.open(id)
	case n == 0:
		s.kill(id)
	case n == 1:
		s.kill(id)
		s.open(id)
	case n == 2:
		s.network.Partition(cluster.NodeID(id), cluster.NodeID(s.pick()), cluster.NodeID(s.pick()))
	case n < 6:
		s.repair()
	case s.swapped[id] || len(s.swapped) < len(s.peers)/2:
		s.swapped[id] = true
		s.kill(id)
		name := fmt.Sprint("old", step)
		s.moveDisk(id, name)
		if old := s.shelf[id]; n < 8 && len(old) > 0 {
			i := s.r.IntN(len(old))
			s.moveDisk(old[i], id)
			old[i] = name
		} else {
			s.shelf[id] = append(old, name)
		}
		s.open(id)
	}
}

func (s *shuffle) repair() {
	s.network.Heal()
	for _, p := range s.peers {
		if s.members[p.ID] == nil {
			s.open(p.ID)
		}
	}
}

func (s *shuffle) propose(step int) {
	c := s.members[s.pick()]
	if c == nil {
		return
	}
	whole := len(s.members) == len(s.peers) && s.voting()
	ctx, cancel := context.WithTimeout(context.Background(),
		time.Duration(50+s.r.IntN(500))*time.Millisecond)
	defer cancel()
	cmd := announce(fmt.Sprint("n", step))
	if v, err := c.Propose(ctx, cmd); err == nil {
		s.decided = append(s.decided, cmd.Node.ID)
		s.check(c, v)
		if whole && s.voting() {
			clear(s.swapped)
		}
	}
}

func (s *shuffle) check(c *consensus.Coordinator, v cluster.View) {
	if g := c.Status().Generation; !g.IsZero() && g != s.generation {
		s.t.Fatalf("a second cluster: %v", c.Status())
	}
	now := string(cluster.EncodeView(v))
	if was, seen := s.history[v.Version]; seen && was != now {
		s.t.Fatalf("two views of version %d", v.Version)
	}
	s.history[v.Version] = now
}

func (s *shuffle) finish() {
	s.repair()
	s.until(time.Minute, "all vote", func() bool {
		for id := range s.swapped {
			if errors.Is(s.members[id].Status().Err, consensus.ErrRemoved) {
				s.empty(id)
			}
		}
		return s.voting()
	})
	decide(s.t, s.members["v1"], announce("last"))
	for id, c := range s.members {
		s.until(time.Minute, id+" has the log", func() bool {
			return consensus.Decided(c).Nodes["last"].ID != ""
		})
		v := consensus.Decided(c)
		s.check(c, v)
		for _, n := range s.decided {
			if v.Nodes[n].ID == "" {
				s.t.Errorf("%s lacks %s", id, n)
			}
		}
	}
	s.t.Logf("%d commands decided; old disks: %v", len(s.decided), s.shelf)
}
