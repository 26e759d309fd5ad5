package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/bench/member"
)

// onlyGroup returns the group of a cluster without Spread.
func onlyGroup(v cluster.View) (g cluster.Group) {
	for _, g = range v.Groups {
	}
	return g
}

func (m kvMember) Roles() member.Roles {
	g := onlyGroup(m.host.Node().View())
	return member.Roles{Leader: member.Index(g.Primary.Node.Host()), InSync: len(g.InSync()),
		Voter: member.Index(m.host.Coordinator().Status().Leader)}
}

func (m kvMember) HandOver(ctx context.Context, to int) error {
	for _, other := range onlyGroup(m.host.Node().View()).Members {
		if other.Node.Host() == member.Name(to) {
			return m.host.Node().HandOver(ctx, string(other.Node))
		}
	}
	return fmt.Errorf("%s is no member", member.Name(to))
}

// Watch follows the views, and looks at the voters' leader twenty times a second.
func (m kvMember) Watch(ctx context.Context) member.History {
	voter := m.host.Coordinator()
	c := newChronicle(onlyGroup(voter.View()), voter.Status().Leader)
	var views sync.WaitGroup
	views.Go(func() {
		for v := range voter.Watch(ctx) {
			c.sees(onlyGroup(v))
		}
	})
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		c.seesLeader(voter.Status().Leader)
	}
	views.Wait()
	c.sees(c.group) // counts the time since the last view
	return c.History
}

// chronicle makes a History of the states of a group.
type chronicle struct {
	mu sync.Mutex
	member.History
	began  time.Time
	group  cluster.Group
	leader string
}

func newChronicle(g cluster.Group, leader string) *chronicle {
	return &chronicle{began: time.Now(), group: g, leader: leader}
}

func (c *chronicle) note(format string, args ...any) {
	at := fmt.Sprintf("at %.1f s, ", time.Since(c.began).Seconds())
	c.Events = append(c.Events, at+fmt.Sprintf(format, args...))
}

func (c *chronicle) seesLeader(leader string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if leader != "" && leader != c.leader {
		c.leader = leader
		c.VoterChanges++
		c.note("%s leads the voters", leader)
	}
}

func (c *chronicle) sees(g cluster.Group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, now := c.group, time.Since(c.began)
	if len(old.InSync()) == member.Hosts {
		c.Whole += now - c.Took
	}
	c.group, c.Took = g, now
	switch {
	case g.Epoch == old.Epoch:
	case old.Transition.Kind == cluster.HandOver:
		c.HandOvers++
		c.note("hand-over from %s to %s", old.Primary.Node, g.Primary.Node)
	case old.Transition.Kind == cluster.Failover:
		c.Failovers++
		c.note("failover from %s to %s", old.Primary.Node, g.Primary.Node)
	default: // a watch that falls behind leaves out views
		c.Failovers++
		c.note("%s has a new epoch, which counts as a failover", g.Primary.Node)
	}
	for _, m := range g.Members {
		was, _ := old.Member(m.Node)
		if m.Health.Trouble != was.Health.Trouble {
			c.note("%s says of itself: %v", m.Node, m.Health.Trouble)
		}
		switch cause := m.Health.Sidelined; {
		case cause != cluster.Well && was.Health.Sidelined == cluster.Well:
			c.Sidelinings++
			c.note("%s is sidelined: %v, with a probation of %v", m.Node, cause, m.Health.Probation)
		case was.InSync && !m.InSync:
			c.note("%s is out of sync, and not sidelined", m.Node)
		case !was.InSync && m.InSync:
			c.note("%s is in sync again", m.Node)
		}
	}
}
