package kvprom

import "github.com/hessonite/kv/cluster"

// viewFamily is a gauge that is read from the view. All nodes of a cluster show the same.
type viewFamily struct {
	Definition
	value func(cluster.View) float64
}

func placement(name, help string, value func(cluster.View) float64) viewFamily {
	return viewFamily{Definition{Topic: "Placement", Name: "hessonite_placement_" + name,
		Type: Gauge, Help: help, Only: "if the cluster runs under kvhost"}, value}
}

func tally[K comparable, V any](all map[K]V, counts func(V) bool) (n float64) {
	for _, v := range all {
		n += bit(counts(v))
	}
	return n
}

var viewFamilies = []viewFamily{
	placement("copies", "How many copies of each entry the cluster is configured to keep.",
		func(v cluster.View) float64 { return float64(v.Placement.Copies) }),
	placement("paused", "1 while an operator has paused moves and splits.",
		func(v cluster.View) float64 { return bit(v.Placement.Paused) }),
	placement("moves",
		"Moves and splits of groups that are in progress. The sync metrics show how far they "+
			"have got.",
		func(v cluster.View) float64 {
			return tally(v.Groups, func(g cluster.Group) bool { return !g.Move.IsZero() })
		}),
	placement("groups_lacking_copies",
		"Groups that hold slots and have fewer members in sync than hessonite_placement_copies. "+
			"A member that is sidelined only because it is far away counts as in sync.",
		func(v cluster.View) float64 {
			return tally(v.Groups, func(g cluster.Group) bool {
				copies := 0
				for _, m := range g.Members {
					if m.InSync || m.IsFar() {
						copies++
					}
				}
				return !g.Slots.IsEmpty() && copies < v.Placement.Copies
			})
		}),
	placement("copies_to_drain", "Copies of groups that are still on hosts that are being drained.",
		func(v cluster.View) (n float64) {
			for _, g := range v.Groups {
				for _, m := range g.Members {
					n += bit(v.Hosts[m.Node.Host()].Draining)
				}
			}
			return n
		}),
	placement("hosts_in_trouble",
		"Hosts that temporarily accept no new copy of a group, because an earlier copy has "+
			"failed on that host.",
		func(v cluster.View) float64 {
			return tally(v.Hosts, func(h cluster.HostInfo) bool { return h.Trouble != "" })
		}),
}
