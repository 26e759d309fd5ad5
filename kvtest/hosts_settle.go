package kvtest

import (
	"context"
	"fmt"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/replica"
)

const (
	// calm is how long a cluster must stay at rest. Hosts plan by reports that are a second old.
	calm = 2 * time.Second
	// settleLimit allows for the minute during which the planner avoids a host that was sick.
	settleLimit = 3 * time.Minute
)

// Settle waits until the cluster is at rest. Call it instead of sleeping, after a start, a kill or
// the end of a fault. At rest, all of this has held for two seconds:
//
//   - The hosts that run are ready, and have the same view of the cluster.
//   - Each group has a primary that runs, and its copies on running hosts are well and in sync.
//   - No failover, hand-over, move or split is under way or about to begin.
//
// Requests and jobs may go on meanwhile. Hosts may be down, but heal degraded links and disks
// first. The test fails after three minutes, and says what was not at rest.
func (c *Hosts) Settle() {
	c.t.Helper()
	var version uint64
	began := time.Now()
	for since := began; time.Since(since) < calm; time.Sleep(50 * time.Millisecond) {
		v, why := c.unrest()
		if why == nil && v.Version != version {
			why = fmt.Errorf("the view keeps changing: %v", v)
		}
		if why == nil {
			continue
		}
		if version, since = v.Version, time.Now(); since.Sub(began) > settleLimit {
			c.t.Fatalf("the cluster is not at rest after %v: %v", settleLimit, why)
		}
	}
}

// unrest returns the newest view, and why the cluster is not at rest just now.
func (c *Hosts) unrest() (v cluster.View, why error) {
	running := map[string]*kvhost.Host{}
	for i := range c.Len() {
		if c.Running(i) {
			running[ID(i)] = c.Host(i)
			if seen := c.Host(i).Coordinator().View(); seen.Version > v.Version {
				v = seen
			}
		}
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	nodes := map[cluster.NodeID]kv.Status{}
	for id, h := range running {
		if err := h.Ready(ended); err != nil {
			return v, err
		}
		s, steps := h.Status(), kvbalance.LastRound(h).Steps
		// The planner may wait for good if a host is down, or if it is paused.
		mayWait := len(running) < c.Len() || v.Placement.Paused
		due := func(s kvbalance.Step) bool { return s.Kind != kvbalance.Wait || !mayWait }
		if len(s.Moves) > 0 || slices.ContainsFunc(steps, due) {
			return v, fmt.Errorf("%s plans %v, with the moves %v", id, steps, s.Moves)
		}
		for _, n := range s.Nodes {
			nodes[cluster.NodeID(n.ID)] = n
			if n.View != v.Version {
				return v, fmt.Errorf("%s has view %d instead of %d", n.ID, n.View, v.Version)
			}
			for _, m := range n.Sick {
				if running[cluster.NodeID(m.ID).Host()] != nil {
					return v, fmt.Errorf("%s is sick: %v", m.ID, m.Ailment)
				}
			}
		}
	}
	for _, g := range v.Groups {
		if !nodes[g.Primary.Node].CanWrite || g.Transition.Kind != cluster.NoTransition {
			return v, fmt.Errorf("no primary serves %v", g)
		}
		for _, m := range g.Members {
			state := nodes[m.Node].State
			follows := m.InSync && state == replica.Following
			if running[m.Node.Host()] != nil && m.MemberID != g.Primary && !follows {
				return v, fmt.Errorf("%s is %v in %v", m.Node, state, g)
			}
		}
	}
	return v, nil
}
