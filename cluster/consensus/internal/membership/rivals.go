package membership

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Two clusters of one name can come about whenever hosts found one while they cannot reach the
// other. Once they have met, at most one may go on. But a stray host must not be able to stop a
// cluster by calling it, or one typing mistake would cause an outage. So:
//
//   - Only a living cluster counts: one that has had a leader since this host has known of it.
//   - Clusters have met if one of them lists a host of the other, in its log or in the Peers of a
//     voter. The one that lists gives way, because it is the one whose picture is wrong.
//   - The exception is a cluster that outweighs the other: it has more voters, and lists most of
//     the other's. Then the other is a part of it that has gone astray, and gives way.
//
// Both clusters apply this rule to the same claims. Two cannot outweigh each other, so at least one
// gives way. Both do if they list each other, and neither outweighs.

// Claim is what a host says about its cluster. The names of its fields are the wire format.
type Claim struct {
	ID         string
	Generation cluster.ID // zero: it belongs to none
	// Living means that it hears from a leader, or is the only voter.
	Living bool `json:",omitempty"`
	// Voters have a vote in its log. Peers are those of its options. Both are empty unless it has a
	// vote itself: what other hosts list must not stop a cluster.
	Voters, Peers []string `json:",omitempty"`
}

// party is one cluster, as the claims of its hosts show it.
type party struct {
	living               bool
	hosts, voters, lists map[string]bool
}

// partiesOf sorts claims by cluster. A voter that has answered for another cluster does not count.
func partiesOf(claims []Claim) map[cluster.ID]*party {
	all := map[cluster.ID]*party{}
	for _, c := range claims {
		if c.Generation.IsZero() {
			continue
		}
		p := all[c.Generation]
		if p == nil {
			p = &party{hosts: map[string]bool{}, voters: map[string]bool{}, lists: map[string]bool{}}
			all[c.Generation] = p
		}
		p.living, p.hosts[c.ID] = p.living || c.Living, true
		for _, id := range c.Voters {
			p.voters[id], p.lists[id] = true, true
		}
		for _, id := range c.Peers {
			p.lists[id] = true
		}
	}
	for _, p := range all {
		for _, other := range all {
			maps.DeleteFunc(p.voters,
				func(id string, _ bool) bool { return other.hosts[id] && !p.hosts[id] })
		}
	}
	return all
}

// count returns how many of the IDs p lists.
func (p *party) count(ids map[string]bool) (n int) {
	for id := range ids {
		if p.lists[id] {
			n++
		}
	}
	return n
}

func (p *party) outweighs(other *party) bool {
	return len(p.voters) > len(other.voters) && p.count(other.voters) > len(other.voters)/2
}

func (p *party) givesWayTo(other *party) bool {
	return other.living && (other.outweighs(p) || p.count(other.hosts) > 0 && !p.outweighs(other))
}

// Rivals returns the hosts of the clusters to which that of a host gives way, in order, or nil.
// own is that host's claim, and heard are the claims of others.
//
// A cluster also gives way if it has too few voters to be the one that its Peers describe, and most
// of those are in other clusters, living or not.
func Rivals(own Claim, heard []Claim) []string {
	if own.Generation.IsZero() {
		return nil
	}
	parties := partiesOf(append(slices.Clip(heard), own))
	ours := parties[own.Generation]
	var rivals, foreign []string
	for _, p := range parties {
		for id := range p.hosts {
			if p != ours && ours.givesWayTo(p) {
				rivals = append(rivals, id)
			}
			if !ours.hosts[id] && slices.Contains(own.Peers, id) && !slices.Contains(foreign, id) {
				foreign = append(foreign, id)
			}
		}
	}
	if half := len(own.Peers) / 2; len(own.Voters) <= half && len(foreign) > half {
		rivals = append(rivals, foreign...)
	}
	slices.Sort(rivals)
	return slices.Compact(rivals)
}
