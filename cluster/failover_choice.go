package cluster

import (
	"slices"
)

// A member that has restarted (Seal.Restarted) differs from the others in two ways. Its disk may
// have been put back, so it may lack acknowledged writes. And it has no log, so as a primary it
// cannot tell a sender whether a write has happened.

// successors returns the member to promote, and the new in-sync set. sealed has at least one.
func (c *Controller) successors(v View, g Group, sealed []sealedMember) (sealedMember, []MemberID) {
	silent := slices.DeleteFunc(g.InSync(), func(m MemberID) bool {
		return slices.ContainsFunc(sealed, func(s sealedMember) bool { return s.MemberID == m })
	})
	sealed = complete(g, sealed)
	candidates := sealed
	if c.opts.AutoFailover { // otherwise a primary that has restarted must lead again
		candidates = fittest(v, g, withLog(g, willing(g, sealed)))
	}
	best := choose(g, candidates)
	var all, ready []MemberID
	for _, s := range sealed {
		all = append(all, s.MemberID)
		if !s.Restarted && g.healthOf(s.MemberID).Trouble == Well || !best.before(s) {
			ready = append(ready, s.MemberID)
		}
	}
	// A primary that has declined in vain goes on as before, and waits for the same members. Its
	// own links may have kept them from answering, and alone in the set it could never be replaced.
	if best.MemberID == g.Primary && !best.Restarted && g.healthOf(g.Primary).Declines {
		return best, append(all, silent...)
	}
	// A member that is ahead gets whole shards anew. Writers wait for that only if the new primary
	// would be alone otherwise.
	if len(ready) > 1 {
		return best, ready
	}
	return best, all
}

// complete returns the members that provably hold every acknowledged write: those that hold as much
// as a sound member. A member is sound if it has not restarted. So is one of any majority.
//
// The commit point would not do as a measure. Members hear of it later than the writer does.
func complete(g Group, sealed []sealedMember) []sealedMember {
	rising := slices.SortedFunc(slices.Values(sealed), func(s, t sealedMember) int {
		switch {
		case s.before(t):
			return -1
		case t.before(s):
			return 1
		}
		return 0
	})
	i := 0
	for rising[i].Restarted && i < len(g.Members)/2 && i < len(rising)-1 {
		i++
	}
	return slices.DeleteFunc(slices.Clone(sealed),
		func(s sealedMember) bool { return s.before(rising[i]) })
}

// withLog returns the members that have not restarted, and a replica that an operator has named. If
// there are none, it returns all.
func withLog(g Group, sealed []sealedMember) []sealedMember {
	out := slices.DeleteFunc(slices.Clone(sealed), func(s sealedMember) bool {
		return s.Restarted && (s.Node != g.Transition.To || s.MemberID == g.Primary)
	})
	if len(out) == 0 {
		return sealed
	}
	return out
}

// willing leaves out the members that are too sick to lead, unless all are. A primary that declines
// would win otherwise, because it has the longest log. What only it holds was never confirmed.
// Another member on its host has that log too, and the same disk, links and processors.
func willing(g Group, sealed []sealedMember) []sealedMember {
	own := g.healthOf(g.Primary)
	return lowest(sealed, func(s sealedMember) int {
		switch h := g.healthOf(s.MemberID); {
		case s.Node == g.Transition.To && s.MemberID != g.Primary:
			return 0
		case own.Declines && s.Node.Host() == g.Primary.Node.Host():
			return int(max(h.Trouble, own.Trouble))
		case h.Trouble >= FullDisk:
			return int(h.Trouble)
		}
		return 0
	})
}

// fittest decides between members that hold equally much: by their health, and then by their zone.
// It leaves the choice of an operator, and the old primary, to choose.
func fittest(v View, g Group, sealed []sealedMember) []sealedMember {
	rank := func(s sealedMember) int {
		h := g.healthOf(s.MemberID)
		rank := 4 * int(h.Trouble)
		if h.Declines {
			rank += 2
		}
		if !v.Hosts[s.Node.Host()].Preferred {
			rank++
		}
		return rank
	}
	return slices.DeleteFunc(slices.Clone(sealed), func(s sealedMember) bool {
		return s.Node != g.Transition.To && s.MemberID != g.Primary &&
			slices.ContainsFunc(sealed, func(t sealedMember) bool {
				return t.MemberID != g.Primary && !t.before(s) && rank(t) < rank(s)
			})
	})
}

// lowest returns the members with the lowest rank.
func lowest(sealed []sealedMember, rank func(sealedMember) int) []sealedMember {
	best := rank(slices.MinFunc(sealed, func(s, t sealedMember) int { return rank(s) - rank(t) }))
	return slices.DeleteFunc(slices.Clone(sealed),
		func(s sealedMember) bool { return rank(s) > best })
}
