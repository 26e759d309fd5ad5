package diagnose

import (
	"maps"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
)

func placementReport(v cluster.View) *report.PlacementReport {
	p := v.Placement
	if p.Copies == 0 {
		return nil
	}
	r := &report.PlacementReport{Copies: p.Copies, Spread: p.Spread, Paused: p.Paused,
		Hosts: []report.HostReport{}, Moves: []report.MoveReport{}}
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
		r.Hosts = append(r.Hosts, report.HostReport{ID: id, Zone: h.Zone, Draining: h.Draining,
			Trouble: h.Trouble, Copies: copies[id], Slots: slots[id], Preferred: h.Preferred})
	}
	return r
}

func moveReport(g cluster.Group) report.MoveReport {
	r := report.MoveReport{Group: g.ID.String(), From: string(g.Move.From),
		Slots:  g.Move.Slots.Len(),
		Reason: g.Move.Reason}
	for _, id := range g.Move.To {
		r.To = append(r.To, string(id))
		if m, _ := g.Member(id); m.InSync {
			r.Copied++
		}
	}
	return r
}
