package consensus_test

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

type shuffle struct {
	*group
	r          *rand.Rand
	generation cluster.ID
	history    map[uint64]string // the view of each version
	decided    []cluster.NodeID
	shelf      map[string][]string // old disks
	swapped    map[string]bool     // hosts whose disk may have no vote; always a minority
}

func (s *shuffle) repair() {
	s.network.Heal()
	for _, p := range s.peers {
		if s.members[p.ID] == nil {
			s.open(p.ID)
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
