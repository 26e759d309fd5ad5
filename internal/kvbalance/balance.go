package kvbalance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Each step that balances takes weight from one host to another that ends with less than the first
// had. So the sum of the squares of the led weights falls, or it stays and that of the held weights
// falls. That is why a plan ends.

// share is the weight that each host would have if all were even.
type share int64

func (s share) slack() int64         { return int64(s) / 5 }
func (s share) over(load int64) bool { return load > int64(s)+s.slack() }

// worth reports whether two loads are so uneven that bytes should be copied between them.
func (s share) worth(from, to int64) bool {
	return to < int64(s) && (s.over(from) || to < int64(s)-s.slack())
}

// gain measures how much more even two loads become if weight goes from one to the other. It is
// zero for what a few writes could reverse, and for a weight that makes no difference.
func (s share) gain(from, to, weight int64) float64 {
	if rest := from - to - weight; rest > max(int64(s), weight)/20 && weight > int64(s)/100 {
		return float64(weight) * float64(rest)
	}
	return 0
}

// balancer looks for the one best step towards even loads.
type balancer struct {
	*planner
	active     []*host  // by rising led weight
	leaders    []*host  // those of active that are to lead
	free       []*group // that have no move under way
	lead, hold share
}

func (p *planner) balance() {
	b := balancer{planner: p}
	var held int64
	for _, h := range p.hosts {
		if h.active() {
			b.active, held = append(b.active, h), held+h.holds
		}
	}
	if len(b.active) < 2 {
		return
	}
	slices.SortStableFunc(b.active, func(x, y *host) int { return cmp.Compare(x.leads, y.leads) })
	for _, g := range p.groups {
		if g.leader != nil && g.leader.active() && g.Move.IsZero() {
			b.free = append(b.free, g)
		}
	}
	b.leaders = leadersOf(b.active)
	b.lead, b.hold = b.leadShare(), share(held/int64(len(b.active)))
	least, most := b.leaders[0], b.leaders[len(b.leaders)-1]
	uneven := b.lead.worth(most.leads, least.leads)
	switch {
	case b.intoZone(), uneven && (b.handOver() || b.split(true) || b.moveLead()):
	case p.moving():
		// What is under way may yet be cheaper to move than anything that is free.
	case uneven && b.split(false), b.moveCopy():
	case uneven:
		b.explain(most, least)
	}
}

func (p *planner) moving() bool {
	return slices.ContainsFunc(p.groups, func(g *group) bool { return g.Move.Lead })
}

// leadShare leaves out each shard that is more than a share, and a host for it. Otherwise the other
// hosts would be split for a share that they can never have.
func (b *balancer) leadShare() share {
	var weights []int64
	var total int64
	for _, g := range b.groups {
		if g.leader != nil {
			total += g.weight
			for s := range g.Slots.Shards() {
				weights = append(weights, b.weigh(s))
			}
		}
	}
	slices.Sort(weights)
	hosts := int64(len(b.leaders))
	for _, w := range slices.Backward(weights) {
		if w > total/hosts && w < total {
			total, hosts = total-w, hosts-1
		}
	}
	return share(max(1, total/hosts))
}

// explain says so if it is for lack of space that the hosts stay uneven.
func (b *balancer) explain(most, least *host) {
	for _, g := range b.free {
		for _, h := range b.leaders {
			if g.leader == most && !h.takes(g) && (h == least || g.bytes/2 >= b.floor) {
				b.wait(g, cluster.NodeID(h.ID), fmt.Sprintf("%s; host %q cannot take %d bytes: %s",
					b.whyLead(most, least), h.ID, g.bytes, cmp.Or(h.Trouble, "it has no space")))
				return
			}
		}
	}
}

func (s share) describe(verb string, from, to *host, more, less int64) string {
	return fmt.Sprintf("host %q %s %.0f %% of its share, and %q %.0f %%",
		from.ID, verb, 100*float64(more)/float64(s), to.ID, 100*float64(less)/float64(s))
}

func (b *balancer) whyLead(from, to *host) string {
	return b.lead.describe("leads", from, to, from.leads, to.leads)
}

// choice is the best candidate so far.
type choice struct {
	gain float64
	g    *group
	from cluster.NodeID
	to   *host
}

func (b *balancer) handOver() bool {
	var best choice
	for _, g := range b.free {
		for _, h := range b.places(g.keep) {
			if gain := b.lead.gain(g.leader.leads, h.leads, g.weight); gain > best.gain &&
				h.fit() && slices.Contains(b.leaders, h) {
				best = choice{gain: gain, g: g, to: h}
			}
		}
	}
	if g := best.g; g != nil {
		to := []cluster.NodeID{memberOn(g.Group, best.to.ID)}
		b.begin(g, cluster.Move{To: to, Lead: true, Reason: b.whyLead(g.leader, best.to)})
	}
	return best.g != nil
}

// moveLead brings a group to a host that is to lead it. The fullest host gives up its copy.
func (b *balancer) moveLead() bool {
	var best choice
	for _, g := range b.free {
		for _, h := range b.leaders {
			gain := b.lead.gain(g.leader.leads, h.leads, g.weight)
			if gain <= best.gain || !b.lead.worth(g.leader.leads, h.leads) {
				continue
			}
			for i, m := range g.keep {
				fuller := gain > best.gain || b.hostOf(m.Node).holds > b.hostOf(best.from).holds
				if fuller && b.replaces(g, i, h) {
					best = choice{gain, g, m.Node, h}
				}
			}
		}
	}
	if g := best.g; g != nil {
		b.copyTo(g, cluster.Move{From: best.from, Lead: true, Reason: b.whyLead(g.leader, best.to)},
			best.to)
	}
	return best.g != nil
}

// moveCopy brings a replica to an emptier host.
func (b *balancer) moveCopy() bool {
	var best choice
	for _, g := range b.free {
		for i, from := range b.places(g.keep) {
			for _, h := range b.active {
				gain := b.hold.gain(from.holds, h.holds, g.weight)
				if gain > best.gain && from != g.leader && b.hold.worth(from.holds, h.holds) &&
					b.replaces(g, i, h) {
					best = choice{gain, g, g.keep[i].Node, h}
				}
			}
		}
	}
	if best.g != nil {
		from := b.hostOf(best.from)
		why := b.hold.describe("holds", from, best.to, from.holds, best.to.holds)
		b.copyTo(best.g, cluster.Move{From: best.from, Reason: why}, best.to)
	}
	return best.g != nil
}

// replaces reports whether a copy on h can take the place of the i-th that the group keeps.
func (b *balancer) replaces(g *group, i int, h *host) bool {
	return len(g.keep) == b.copies && h.takes(g) && memberOn(g.Group, h.ID) == "" &&
		b.fits(h, slices.Delete(b.places(g.keep), i, i+1))
}

// copyTo begins a move that copies the group to hosts.
func (b *balancer) copyTo(g *group, m cluster.Move, hosts ...*host) {
	if slices.Contains(g.leader.Dropping, g.ID) {
		b.wait(g, "", m.Reason+"; the group first drops the shards that are no longer its own")
		return
	}
	for _, h := range hosts {
		m.To = append(m.To, b.nodeFor(h, g))
	}
	b.begin(g, m)
}
