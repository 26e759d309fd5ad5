package membership

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Two clusters of one name can come about whenever hosts found one while they cannot reach the
// other. Once they have met, at most one may go on. But a mistake in one cluster must not stop
// another that has no part in it. So:
//
//   - Only a living cluster can stop another: one that has had a leader since it was heard of.
//   - Clusters have met if one lists a host of the other, in its log or in the Peers of a voter.
//     The one that lists gives way, because it is the one whose picture is wrong.
//   - If one has more voters, and its log has most voters of the other, the other is a part of it
//     that has gone astray. Then that one gives way instead.
//   - If each lists the other, only the one with fewer voters gives way. With equally many, both do.
//
// Both clusters apply this rule to the same claims. IDs alone prove nothing, because two clusters
// often use the same ones. What counts is who has answered at the address that a host lists.

// Claim is what a host says about its cluster. The names of its fields are the wire format.
type Claim struct {
	ID         string
	Generation cluster.ID // zero: it belongs to none
	// Living means that it hears from a leader, or is the only voter.
	Living bool `json:",omitempty"`
	// Voters have a vote in its log. Peers are those of its options. Others get both only if it has
	// a vote itself: what a spare lists must not stop a cluster.
	Voters, Peers []Entry `json:",omitempty"`
}

// Entry is a host that another lists.
type Entry struct {
	ID    string
	Found cluster.ID `json:",omitzero"` // the generation that has answered at its address, if any
}

type idSet = map[string]bool

// party is one cluster, as the claims of its hosts show it.
type party struct {
	generation    cluster.ID
	living        bool
	hosts, voters idSet
	// inLog and inPeers are the hosts of other clusters that it lists.
	inLog, inPeers map[Entry]bool
}

func partiesOf(claims []Claim) map[cluster.ID]*party {
	all := map[cluster.ID]*party{}
	for _, c := range claims {
		if c.Generation.IsZero() {
			continue
		}
		p := all[c.Generation]
		if p == nil {
			p = &party{c.Generation, false, idSet{}, idSet{}, map[Entry]bool{}, map[Entry]bool{}}
			all[c.Generation] = p
		}
		p.living, p.hosts[c.ID] = p.living || c.Living, true
		for _, l := range c.Voters {
			p.voters[l.ID] = true
			if l.isOutside(c.Generation) {
				p.inLog[l] = true
			}
		}
		for _, l := range c.Peers {
			if l.isOutside(c.Generation) {
				p.inPeers[l] = true
			}
		}
	}
	for _, p := range all {
		for l := range p.inLog {
			delete(p.voters, l.ID)
		}
	}
	return all
}

func (l Entry) isOutside(g cluster.ID) bool { return !l.Found.IsZero() && l.Found != g }

func (p *party) lists(other *party) bool {
	for _, entries := range []map[Entry]bool{p.inLog, p.inPeers} {
		for l := range entries {
			if l.Found == other.generation {
				return true
			}
		}
	}
	return false
}

// contains reports whether the other cluster is a part of this one that has gone astray.
func (p *party) contains(other *party) bool {
	ours := 0
	for id := range other.voters {
		if p.inLog[Entry{id, other.generation}] {
			ours++
		}
	}
	return len(p.voters) > len(other.voters) && ours > len(other.voters)/2
}

func (p *party) givesWayTo(other *party) bool {
	prevails := p.contains(other) || other.lists(p) && len(p.voters) > len(other.voters)
	return other.living && (other.contains(p) || p.lists(other) && !prevails)
}

// Judge returns the other clusters that a host's has met, and the hosts of those to which it gives
// way, in order. own is that host's claim, and heard are the claims of others.
//
// A cluster also gives way if it has too few voters to be the one that its Peers describe, and most
// of those are in other clusters, living or not.
func Judge(own Claim, heard []Claim) (met []cluster.ID, rivals []string) {
	if own.Generation.IsZero() {
		return nil, nil
	}
	parties := partiesOf(append(slices.Clip(heard), own))
	ours := parties[own.Generation]
	delete(parties, own.Generation)
	for g, p := range parties {
		if ours.lists(p) || p.lists(ours) {
			met = append(met, g)
		}
		if ours.givesWayTo(p) {
			rivals = slices.AppendSeq(rivals, maps.Keys(p.hosts))
		}
	}
	var foreign []string
	for _, l := range own.Peers {
		if l.isOutside(own.Generation) {
			foreign = append(foreign, l.ID)
		}
	}
	if half := len(own.Peers) / 2; len(own.Voters) <= half && len(foreign) > half {
		rivals = append(rivals, foreign...)
	}
	slices.Sort(rivals)
	return met, slices.Compact(rivals)
}
