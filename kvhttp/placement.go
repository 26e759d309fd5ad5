package kvhttp

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// PlacementReport tells where the cluster wants its copies, and what moves to get them there.
type PlacementReport struct {
	Copies int          `json:"copies"` // of each entry
	Spread bool         `json:"spread"`
	Paused bool         `json:"paused"`
	Hosts  []HostReport `json:"hosts"`
	Moves  []MoveReport `json:"moves"`
}

// HostReport is a host that takes copies.
type HostReport struct {
	ID       string `json:"id"`
	Zone     string `json:"zone"`
	Draining bool   `json:"draining"`
	Trouble  string `json:"trouble"` // why it takes no new copy for now
	Copies   int    `json:"copies"`  // how many of its nodes are members of a group
	Slots    int    `json:"slots"`   // that it leads
}

// MoveReport is a move or a split that is under way.
type MoveReport struct {
	Group  string   `json:"group"`
	To     []string `json:"to"`     // the nodes that get a copy, or the lead
	Copied int      `json:"copied"` // how many of them are in sync by now
	From   string   `json:"from"`   // the node that then leaves, if any
	Slots  int      `json:"slots"`  // that split off; 0 if the group moves as a whole
	Reason string   `json:"reason"`
}

func placementReport(v cluster.View) *PlacementReport {
	p := v.Placement
	if p.Copies == 0 {
		return nil
	}
	r := &PlacementReport{Copies: p.Copies, Spread: p.Spread, Paused: p.Paused,
		Hosts: []HostReport{}, Moves: []MoveReport{}}
	copies, slots := map[string]int{}, map[string]int{}
	for _, id := range v.GroupIDs() {
		g := v.Groups[id]
		slots[g.Primary.Node.Host()] += g.Slots.Len()
		for _, m := range g.Members {
			copies[m.Node.Host()]++
		}
		if !g.Move.IsZero() {
			r.Moves = append(r.Moves, moveReport(g))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(v.Hosts)) {
		h := v.Hosts[id]
		r.Hosts = append(r.Hosts, HostReport{ID: id, Zone: h.Zone, Draining: h.Draining,
			Trouble: h.Trouble, Copies: copies[id], Slots: slots[id]})
	}
	return r
}

func moveReport(g cluster.Group) MoveReport {
	r := MoveReport{Group: g.ID.String(), From: string(g.Move.From), Slots: g.Move.Slots.Len(),
		Reason: g.Move.Reason}
	for _, id := range g.Move.To {
		r.To = append(r.To, string(id))
		if m, _ := g.Member(id); m.InSync {
			r.Copied++
		}
	}
	return r
}
