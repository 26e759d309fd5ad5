//go:build heavy

package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A primary that hung for longer than its lease comes back at the moment at which it is forgotten.
// It gets no lease for slots that another group may open a moment later.
func TestNoLeaseForWhoIsBeingForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
		g.all()
		for i, a := range g.peers {
			for _, b := range g.peers[i+1:] {
				g.network.Delay(cluster.NodeID(a.ID), cluster.NodeID(b.ID), 5*time.Millisecond)
			}
		}
		c := g.members[g.leaderOf(t)]
		h := &forgetting{t: t, c: c, a: announce("a"), b: announce("b")}
		decide(t, c, h.b)
		step := testkit.BySize[time.Duration](8, 8, 2) * time.Millisecond
		for gap := time.Duration(0); gap < 30*time.Millisecond; gap += step {
			h.forget(gap)
		}
	})
}

type forgetting struct {
	t    *testing.T
	c    *consensus.Coordinator
	a, b cluster.Announce
	seq  uint64
}

// forget lets a lead a group, hang, and ask for its lease again. A moment later a is forgotten, and
// b takes its slots over.
func (h *forgetting) forget(gap time.Duration) {
	c := h.c
	decide(h.t, c, h.a)
	id := h.open(h.a)
	if left, err := h.lease(h.a, id); err != nil || left == 0 {
		h.t.Fatalf("no lease: %v", err)
	}
	time.Sleep(3 * h.c.Lease())
	until := make(chan time.Time, 1)
	go func() {
		left, _ := h.lease(h.a, id)
		until <- time.Now().Add(left)
	}()
	time.Sleep(gap)
	forget := cluster.Forget{Node: h.a.Node.MemberID()}
	ctx := within(h.t, time.Minute)
	_, err := c.Propose(ctx, forget)
	old := <-until
	if err != nil { // a is heard of again already
		time.Sleep(3 * h.c.Lease())
		_, err := c.Propose(ctx, forget)
		must(h.t, err)
		return
	}
	left, err := h.lease(h.b, h.open(h.b))
	must(h.t, err)
	if more := time.Until(old); left > 0 && more > 0 {
		h.t.Errorf("forgotten %v after it came back: b serves its slots, "+
			"and a has a lease for another %v", gap, more)
	}
	time.Sleep(3 * h.c.Lease())
	_, err = c.Propose(ctx, cluster.Forget{Node: h.b.Node.MemberID()})
	must(h.t, err)
	decide(h.t, c, h.b)
}

// open opens a group with all slots.
func (h *forgetting) open(n cluster.Announce) cluster.GroupID {
	c, id := h.c, cluster.NewGroupID()
	_, err := c.Propose(within(h.t, time.Minute),
		cluster.OpenGroup{View: c.View().Version, Group: id,
			Node: n.Node.MemberID(), Reign: cluster.NewReignID(), First: 1,
			Slots: cluster.AllSlots()})
	must(h.t, err)
	return id
}

// lease asks for a lease, and returns how long it is valid from now on.
func (h *forgetting) lease(n cluster.Announce, id cluster.GroupID) (time.Duration, error) {
	h.seq++
	from := time.Now()
	g, err := h.c.Beat(within(h.t, time.Minute), cluster.Beat{Node: n.Node.MemberID(),
		Incarnation: n.Node.Incarnation, Group: id, Epoch: 1, WantLease: true, Seq: h.seq})
	if g.For == 0 {
		return 0, err
	}
	return time.Until(from.Add(g.For)), err
}
