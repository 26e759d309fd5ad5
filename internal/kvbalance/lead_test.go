//go:build heavy

package kvbalance

import (
	"slices"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// says lets all members of a host say something about themselves.
func (w *world) says(i int, trouble cluster.Ailment, declines bool) {
	for _, id := range w.v.NodeIDs() {
		if _, member := w.v.GroupOf(id); member && id.Host() == name(i) {
			w.apply(cluster.SetTrouble{Member: w.node(id), Incarnation: 1, Trouble: trouble,
				Declines: declines})
		}
	}
}

func (w *world) sicken(i int) {
	switch event := w.rand.IntN(6); event {
	case 0, 1, 2:
		w.ailments[name(i)] = []cluster.Ailment{cluster.Far, cluster.Far, cluster.SlowDisk}[event]
	case 3:
		w.says(i, cluster.Ailment(w.rand.IntN(2))*cluster.FullDisk, true)
	default:
		w.cure(i)
	}
}

// cure ends all sickness of a host. One that is far stays so.
func (w *world) cure(i int) {
	if w.says(i, cluster.Well, false); w.ailments[name(i)] != cluster.Far {
		delete(w.ailments, name(i))
	}
}

// hand gives the groups that one host leads to another, as a primary does by itself.
func (w *world) hand(from, to int) {
	for _, g := range w.v.Groups {
		if g.Primary.Node.Host() == name(from) {
			w.promote(g, cluster.HandOver, memberOn(g, name(to)))
		}
	}
}

// grow adds hosts until there are n, and enters all anew.
func (w *world) grow(n int) {
	for i := range n {
		w.add(i)
	}
}

// roles returns the numbers of the hosts that lead, and of those that hold a copy.
func (w *world) roles() string {
	var leads, holds []string
	for _, g := range w.v.Groups {
		leads = append(leads, g.Primary.Node.Host()[2:])
		for _, m := range g.Members {
			holds = append(holds, m.Node.Host()[2:])
		}
	}
	slices.Sort(leads)
	slices.Sort(holds)
	leads, holds = slices.Compact(leads), slices.Compact(holds)
	return strings.Join(leads, "") + " of " + strings.Join(holds, "")
}

func TestPlanGoesByHealthAndZone(t *testing.T) {
	const well, far, slow = cluster.Well, cluster.Far, cluster.SlowDisk
	one := cluster.Placement{Copies: 3}
	copies := func(w *world, n int) { w.place(func(p *cluster.Placement) { p.Copies = n }) }
	is := func(w *world, i int, why cluster.Ailment) {
		w.ailments[name(i)] = why
		w.settle()
	}
	moveToLead := func(w *world, to cluster.NodeID) {
		g, _ := w.v.GroupOf(to)
		w.apply(cluster.PlanMove{On: g.On(), View: w.v.Version,
			Move: cluster.Move{To: []cluster.NodeID{to}, Lead: true, Reason: "balance"}})
	}
	// Each begins with hosts 0 to 2, which lead a group each with Spread. Otherwise host 0 leads.
	for _, c := range []struct {
		name        string
		placement   cluster.Placement
		zones       int
		do          func(*world)
		roles, wait string
	}{
		{"a home that declines", spread(), 0,
			func(w *world) { w.hand(0, 1); w.says(0, well, true) }, "12 of 012", ""},
		{"a home that is well again", spread(), 0,
			func(w *world) { w.hand(0, 1); w.says(0, well, true); w.settle(); w.cure(0) },
			"012 of 012", ""},
		{"a home in trouble", spread(), 0,
			func(w *world) { w.hand(0, 1); w.says(0, cluster.HungDisk, false) }, "12 of 012", ""},
		{"a home that is far", spread(), 0,
			func(w *world) { w.hand(0, 1); w.says(0, well, true); is(w, 0, far); w.cure(0) },
			"012 of 012", ""},
		{"no split beside a sick host", spread(), 0,
			func(w *world) { w.says(0, well, true); w.grow(4) }, "012 of 012", ""},
		{"a target that declines", one, 0,
			func(w *world) { moveToLead(w, "h01"); w.says(1, well, true) }, "0 of 012", ""},
		{"a target that is sidelined", one, 0, func(w *world) {
			is(w, 1, slow)
			moveToLead(w, "h01")
		}, "0 of 012", "sidelined (slow disk)"},
		{"a target outside the zone", one, 3,
			func(w *world) { w.preferred = "z0"; w.grow(3); moveToLead(w, "h01") }, "0 of 012", ""},

		{"a drain passes over one that declines", one, 0,
			func(w *world) { w.says(1, well, true); w.grow(4); w.drain(0) }, "2 of 123", ""},
		{"a drain takes the new copy", one, 0, func(w *world) {
			w.says(1, well, true)
			w.says(2, well, true)
			w.grow(4)
			w.drain(0)
		}, "3 of 123", ""},
		{"a drain has no other way", one, 0, func(w *world) {
			w.says(1, cluster.FullDisk, false)
			w.says(2, well, true)
			w.drain(0)
			copies(w, 2)
		}, "2 of 12", ""},
		{"a drain does not stop the writes", one, 0, func(w *world) {
			w.says(1, cluster.FullDisk, false)
			w.says(2, cluster.FullDisk, false)
			w.drain(0)
			copies(w, 2)
		}, "0 of 012", "no healthy member can take over"},
		{"a drain waits for a sidelined copy", one, 0,
			func(w *world) { is(w, 2, slow); w.grow(4); w.drain(1) }, "0 of 0123", "sidelined"},
		{"a drain of the sidelined copy", one, 0,
			func(w *world) { is(w, 2, slow); w.grow(4); w.drain(2) }, "0 of 013", ""},

		{"a far copy", one, 0, func(w *world) { is(w, 2, far) }, "0 of 012", ""},
		{"a far copy on a full host", one, 0,
			func(w *world) { is(w, 2, far); w.grow(4); w.set(2, full) }, "0 of 012", ""},
		{"a drain beside a far copy", one, 0,
			func(w *world) { is(w, 2, far); w.grow(4); w.drain(1) }, "0 of 023", ""},
		{"a drain to a far host", one, 0,
			func(w *world) { is(w, 3, far); w.grow(4); w.drain(1) }, "0 of 023", ""},
		{"fewer copies", one, 0, func(w *world) { is(w, 1, far); copies(w, 2) }, "0 of 02", ""},
		{"the far copy is needed", one, 0,
			func(w *world) { is(w, 2, far); w.drain(1); copies(w, 2) }, "0 of 02", ""},
		{"the far copy is the last", one, 0,
			func(w *world) { is(w, 2, far); w.drain(0); w.drain(1); copies(w, 1) }, "2 of 2", ""},
		{"growth beside far hosts", spread(), 0,
			func(w *world) { is(w, 2, far); is(w, 4, far); w.grow(5) }, "01234 of 01234", ""},

		{"the zone comes before a home", spread(), 3,
			func(w *world) { w.preferred = "z1"; w.grow(3) }, "1 of 012", ""},
		{"health comes before the zone", spread(), 3,
			func(w *world) { w.preferred = "z1"; w.says(1, well, true); w.grow(3) },
			"012 of 012", ""},
		{"the zone shares the leading", spread(), 3,
			func(w *world) { w.preferred = "z1"; w.grow(6) }, "14 of 012345", ""},
		{"a new zone gets the groups", spread(), 4,
			func(w *world) { w.preferred = "z3"; w.grow(4) }, "3 of 0123", ""},
		{"a drain stays in the zone", one, 2,
			func(w *world) { w.preferred = "z0"; w.grow(4); w.drain(0) }, "2 of 123", ""},
		{"a repair goes to the zone", one, 5,
			func(w *world) { w.preferred = "z4"; w.grow(5); w.drain(1) }, "0 of 024", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 1, 3, c.zones, c.placement)
			c.do(w)
			waits := w.settle()
			if w.roles() != c.roles || says(waits, c.wait) != (c.wait != "") {
				t.Errorf("%s, want %s; the plan is %v\n%v", w.roles(), c.roles, waits, w.v)
			}
			for _, g := range w.v.Groups {
				if !g.Move.IsZero() {
					t.Errorf("a move is left: %v", g)
				}
			}
		})
	}
}
