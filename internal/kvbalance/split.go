package kvbalance

import (
	"cmp"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// split gives a part of a group to a host that leads too little, and reports whether it can. With
// tooLarge it looks only at groups that no host could lead. Each new member copies the whole group,
// so of the host that leads most, the smallest group that will do is taken.
func (b *balancer) split(tooLarge bool) bool {
	groups := slices.Clone(b.free)
	slices.SortStableFunc(groups, func(x, y *group) int {
		return cmp.Or(cmp.Compare(y.leader.leads, x.leader.leads), cmp.Compare(x.weight, y.weight))
	})
	for _, g := range groups {
		i := slices.IndexFunc(b.leaders, func(h *host) bool { return h.takes(g) })
		if i < 0 || len(g.keep) < b.copies || tooLarge && !b.lead.over(g.weight) {
			continue
		}
		from, to := g.leader, b.leaders[i]
		if from.leads <= int64(b.lead) || !b.lead.worth(from.leads, to.leads) {
			continue
		}
		slots := b.cut(g, b.amount(g, to))
		bytes, weight := b.measure(slots)
		if min(bytes, g.bytes-bytes) < b.floor || b.lead.gain(from.leads, to.leads, weight) == 0 {
			continue
		}
		if hosts := b.placePart(g, to); hosts != nil {
			b.copyTo(g, cluster.Move{Slots: slots, Lead: true,
				Reason: b.whyLead(from, to)}, hosts...)
			return true
		}
	}
	return false
}

// amount returns the weight that a group should give to a host.
func (b *balancer) amount(g *group, to *host) int64 {
	one, gap := int64(b.lead), g.leader.leads-to.leads
	if shares := (g.weight + one/2) / one; shares >= 2 {
		return min(gap/2, g.weight/shares*(shares/2)) // halves are cheaper to split again
	}
	// A sliver would cost a group, and help little.
	return min(gap/2, max(g.leader.leads-one, b.lead.slack()))
}

// cut returns whole shards from the end of a group that weigh about amount, or reach the floor.
func (b *balancer) cut(g *group, amount int64) (part cluster.SlotSet) {
	var bytes, weight int64
	amount = max(amount, b.floor)
	for _, s := range slices.Backward(slices.Collect(g.Slots.Shards())) {
		w := b.weigh(s)
		wanted := weight+w/2 <= amount || bytes < b.floor && w <= amount
		if wanted && s.Slots().Minus(g.Slots).IsEmpty() {
			part = part.Union(s.Slots())
			bytes += b.sizes[s]
			weight += w
		}
	}
	return part
}

// placePart returns the hosts for the part that leaves, beginning with first, or nil.
func (b *balancer) placePart(g *group, first *host) []*host {
	hosts := []*host{first}
	for len(hosts) < b.copies {
		h := b.emptiest(g, func(h *host) bool { return b.fits(h, hosts) })
		if h == nil {
			return nil
		}
		hosts = append(hosts, h)
	}
	return hosts
}
