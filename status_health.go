package kv

import (
	"cmp"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// SickMember is a member of a group that is sick, or does not answer. Distance is no sickness.
type SickMember struct {
	ID      string // of the node; cluster.NodeID.Host tells its host
	Ailment cluster.Ailment
	// Sidelined says that its primary keeps it out of the in-sync set.
	Sidelined bool
}

// sickMembers returns Status.Sick. The view records nothing without a quorum, so what the node has
// found itself counts too.
func sickMembers(s Status, v cluster.View) (sick []SickMember) {
	for _, g := range v.Groups {
		for _, m := range g.Members {
			id, h := string(m.Node), m.Health
			if id == s.ID {
				h.Trouble = max(h.Trouble, s.Trouble)
			}
			for _, r := range s.Replicas {
				if r.ID == id {
					h.Sidelined = cmp.Or(r.Cause, h.Sidelined)
				}
			}
			if h.Ailment() > cluster.Far {
				sick = append(sick, SickMember{id, h.Ailment(), h.Sidelined != cluster.Well})
			}
		}
	}
	slices.SortFunc(sick, func(a, b SickMember) int { return cmp.Compare(a.ID, b.ID) })
	return sick
}
