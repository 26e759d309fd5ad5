package clustertest

import (
	"errors"

	"github.com/hessonite/kv/cluster"
)

// split tests that a group splits although its primary holds a lease, and that the new group gets a
// primary even without automatic failover.
func split(b *bench) {
	b.start(false)
	k, ok := b.c.(cluster.Knower)
	if !ok {
		return // the interface is optional, and without it the level stays too low
	}
	p := b.node("p")
	r := b.node("r")
	s := b.node("s")
	b.raise(k, p, r, s)
	id := p.lead(r, s)
	plan := cluster.SplitPlan{Slots: cluster.Shard(7).Slots(), To: []cluster.NodeID{"s", "r"}}
	v := b.must(cluster.PlanSplit{On: b.c.View().Groups[id].On(), Plan: plan})
	p.beat()
	c := cluster.Split{On: v.Groups[id].On(), By: p.id(), Plan: plan, New: cluster.NewGroupID(),
		Copies: 1, End: 40}
	b.must(c)
	b.refused(c, cluster.ErrStaleCommand)
	for _, n := range []*node{p, s} {
		if g, err := n.ask(c.New, 1); err != nil || g.For != 0 {
			b.t.Fatalf("%s was granted %+v before the failover, %v", n.info.ID, g, err)
		}
	}
	r.lsn, s.lsn = 41, 40
	v = b.until("the new group has a primary", epoch(c.New, 2), r, s, p)
	g := v.Groups[c.New]
	if g.Primary != r.id() || g.First < 42 || v.Groups[id].Epoch != 1 {
		b.t.Fatalf("after the split:\n%s", v)
	}
	b.until("both have a lease", func(cluster.View) bool {
		return p.beat().For > 0 && r.beat().For > 0
	})
	b.refused(cluster.Leave{On: g.On(), Member: s.id(), Copies: 2}, cluster.ErrRefused)
}

// raise sets the level that splits need. It may take a coordinator a while to hear from its voters.
func (b *bench) raise(k cluster.Knower, nodes ...*node) {
	b.until("the level is raised", func(cluster.View) bool {
		for _, n := range nodes {
			_ = k.Know(b.ctx, n.info.ID, n.info.Incarnation, cluster.MaxLevel) // repeated if it fails
		}
		v, err := b.try(cluster.SetLevel{Level: cluster.MaxLevel})
		if err != nil && !errors.Is(err, cluster.ErrFeatureLevel) {
			b.t.Fatal(err)
		}
		return err == nil && v.Level == cluster.MaxLevel
	})
}
