package kvbalance

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Explain says in a sentence or two why Plan has no step for the same arguments. It is pure. These
// reasons are no steps of the kind Wait, because the cluster has settled.
func Explain(v cluster.View, hosts Hosts, sizes Sizes) string {
	if !v.Placement.Spread {
		return "Spread is off, so groups move only to replace a copy."
	}
	p := newPlanner(v, hosts, &sizes)
	var active []*host
	for _, h := range p.hosts {
		if h.sick != "" {
			return fmt.Sprintf("Nothing is spread while host %q %s.", h.ID, h.sick)
		} else if h.active() {
			active = append(active, h)
		}
	}
	if len(active) < 2 {
		return "There is no second host to spread the data to."
	}
	var leads []int64
	for _, h := range leadersOf(active) {
		leads = append(leads, h.leads)
	}
	bytes, weight := p.measure(cluster.AllSlots())
	even, most := share(weight/int64(len(leads))), slices.Max(sizes[:])
	largest := cluster.Shard(slices.Index(sizes[:], most))
	switch {
	case len(leads) < len(active) && !even.worth(slices.Max(leads), slices.Min(leads)):
		return "Only the hosts of the preferred zone lead, and their shares are about equal."
	case !even.worth(slices.Max(leads), slices.Min(leads)):
		return "The hosts lead about equal shares."
	case even.over(most):
		return fmt.Sprintf("Slots %s hold %.0f %% of the data. They are one shard, which is never "+
			"divided. All keys with the same {tag} are in one slot: use more tags, or none.",
			largest.Slots(), 100*float64(most)/float64(bytes))
	case bytes < 2*p.floor*int64(len(p.groups)):
		return "The hosts lead unequal shares, but no split may leave a part below SplitFloor."
	}
	return "The hosts lead unequal shares, but no move or split of whole shards would help."
}
