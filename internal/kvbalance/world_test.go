//go:build heavy

package kvbalance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// world carries plans out by View.Apply alone, in random order, and checks each step.
type world struct {
	t      *testing.T
	rand   *rand.Rand
	v      cluster.View
	hosts  Hosts
	sizes  Sizes
	zones  int
	copied int64
	taken  int // steps

	ailments  map[string]cluster.Ailment // for which primaries sideline the members of a host
	preferred string                     // zone
}

func name(i int) string { return fmt.Sprintf("h%02d", i) }

// newWorld founds a cluster, and fills each shard with 32 MiB.
func newWorld(t *testing.T, seed uint64, peers, zones int, p cluster.Placement) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), hosts: Hosts{}, zones: zones,
		ailments: map[string]cluster.Ailment{}}
	w.apply(cluster.SetLevel{Level: cluster.MaxLevel})
	w.apply(cluster.SetPlacement{New: p})
	r := runner{Options: Options{Placement: p}}
	for i := range peers {
		w.add(i)
		w.set(i, func(h *Host) { h.Peer = true })
		r.Peers = append(r.Peers, name(i))
	}
	for _, r.ID = range r.Peers {
		if slots, due := r.partToOpen(cluster.View{Groups: w.v.Groups}); due {
			w.apply(cluster.OpenGroup{View: w.v.Version, Group: cluster.GroupID(w.id()), First: 1,
				Node: w.node(cluster.NodeID(r.ID)), Reign: cluster.ReignID(w.id()), Slots: slots})
		}
	}
	w.settle()
	for s := range w.sizes {
		w.sizes[s] = 32 << 20
	}
	return w
}

func (w *world) id() (id cluster.ID) {
	for i := range id {
		id[i] = byte(w.rand.Uint32())
	}
	return id
}

func (w *world) apply(c cluster.Command) {
	w.t.Helper()
	next, err := w.v.Apply(c)
	if err != nil {
		w.t.Fatalf("%s %+v: %v\n%v", c.Name(), c, err, w.v)
	}
	w.v = next
}

func (w *world) node(id cluster.NodeID) cluster.MemberID {
	if _, known := w.v.Nodes[id]; !known {
		w.apply(cluster.Announce{Node: cluster.NodeInfo{ID: id, Incarnation: 1,
			Store: cluster.StoreID(w.id()), Kind: cluster.DiskStore}})
	}
	return w.v.Nodes[id].MemberID()
}

// add starts a host, or brings it back in good order.
func (w *world) add(i int) {
	info := cluster.HostInfo{ID: name(i)}
	if w.zones > 0 {
		info.Zone = fmt.Sprint("z", i%w.zones)
		info.Preferred = info.Zone == w.preferred
	}
	w.node(cluster.NodeID(info.ID))
	w.apply(cluster.SetHost{Old: w.v.Hosts[info.ID], New: info})
	w.set(i, func(h *Host) { h.Away, h.Gone, h.Room = false, false, math.MaxInt64 })
}

func (w *world) set(i int, change func(*Host)) {
	h := w.hosts[name(i)]
	if h.Holds == nil {
		h.Holds = map[cluster.NodeID]cluster.GroupID{}
	}
	change(&h)
	w.hosts[name(i)] = h
}

func away(h *Host) { h.Away = true }
func gone(h *Host) { h.Away, h.Gone = true, true }
func full(h *Host) { h.Room = 0 }

func (w *world) drain(i int) {
	if old, ok := w.v.Hosts[name(i)]; ok {
		now := old
		now.Draining = true
		w.apply(cluster.SetHost{Old: old, New: now})
	}
}

func (w *world) place(change func(*cluster.Placement)) {
	p := w.v.Placement
	change(&p)
	w.apply(cluster.SetPlacement{Old: w.v.Placement, New: p})
}

func (w *world) plan() []Step { return Plan(w.v, w.hosts, w.sizes) }

// settle goes on until nothing happens any more, and returns what the plan then waits for.
func (w *world) settle() []Step {
	w.t.Helper()
	for i := 0; w.step(); i++ {
		if i > 10000 {
			w.t.Fatalf("the plan does not end: %v\n%v", w.plan(), w.v)
		}
	}
	if err := w.v.Check(); err != nil {
		w.t.Fatal(err)
	}
	return w.plan()
}

// step lets one thing happen: a step of the plan, or what nodes do by themselves.
func (w *world) step() bool {
	var events []func()
	for _, id := range w.v.GroupIDs() {
		if event := w.byItself(w.v.Groups[id]); event != nil {
			events = append(events, event)
		}
	}
	for _, s := range w.plan() {
		if s.Reason == "" {
			w.t.Fatalf("no reason: %v", s)
		}
		if s.Kind != Wait {
			events = append(events, func() { w.take(s) })
		}
	}
	if len(events) > 0 {
		events[w.rand.IntN(len(events))]()
	}
	return len(events) > 0
}

func (w *world) alive(g cluster.Group) []cluster.MemberID {
	return slices.DeleteFunc(g.InSync(),
		func(m cluster.MemberID) bool { return w.hosts[m.Node.Host()].Away })
}

func (w *world) byItself(g cluster.Group) func() {
	switch alive := w.alive(g); {
	case len(alive) == 0:
		return nil
	case !slices.Contains(alive, g.Primary):
		i := slices.IndexFunc(alive, func(m cluster.MemberID) bool {
			return m.Node == g.Transition.To
		})
		return func() { w.promote(g, cluster.Failover, alive[max(i, 0)].Node) }
	}
	for _, m := range g.Members {
		switch h, why := w.hosts[m.Node.Host()], w.keptOut(g, m); {
		case why != cluster.Well && why == m.Health.Sidelined:
		case why != cluster.Well:
			return func() {
				w.apply(cluster.Sideline{On: g.On(), By: g.Primary, Member: m.MemberID, Cause: why})
				if old := w.v.Hosts[m.Node.Host()]; why != cluster.Far &&
					slices.Contains(g.Splitting.To, m.Node) { // see runner.fault
					now := old
					now.Trouble = "sick"
					w.apply(cluster.SetHost{Old: old, New: now})
				}
			}
		case m.InSync && h.Away:
			return func() { w.apply(cluster.Shrink{On: g.On(), By: g.Primary, Member: m.MemberID}) }
		case !m.InSync && !h.Away && h.Room > 0:
			return func() {
				w.apply(cluster.Confirm{On: g.On(), By: g.Primary,
					Member: m.MemberID})
			}
		}
	}
	return nil
}

// keptOut returns why a primary sidelines a member.
func (w *world) keptOut(g cluster.Group, m cluster.Member) cluster.Ailment {
	why := w.ailments[m.Node.Host()]
	others := slices.DeleteFunc(w.alive(g), func(o cluster.MemberID) bool {
		return o == m.MemberID || slices.Contains(g.Move.To, o.Node)
	})
	if m.MemberID == g.Primary || m.Joining || countHosts(others) < 2 ||
		why == cluster.Far && slices.Contains(g.Move.To, m.Node) {
		return cluster.Well
	}
	return why
}

// copies returns the members that are alive, or only far.
func (w *world) copies(g cluster.Group) []cluster.MemberID {
	list := w.alive(g)
	for _, m := range g.Members {
		if m.IsFar() && !w.hosts[m.Node.Host()].Away {
			list = append(list, m.MemberID)
		}
	}
	return list
}

func (w *world) promote(g cluster.Group, kind cluster.TransitionKind, to cluster.NodeID) {
	if g.Transition.Kind == cluster.NoTransition {
		w.apply(cluster.Begin{On: g.On(), Kind: kind, ID: cluster.TransitionID(w.id()), To: to})
		g = w.v.Groups[g.ID]
	}
	w.apply(cluster.Promote{On: g.On(), ID: g.Transition.ID, Primary: w.node(to),
		Reign: cluster.ReignID(w.id()), First: g.First + 1, InSync: w.alive(g)})
}

func countHosts(members []cluster.MemberID) int {
	hosts := map[string]bool{}
	for _, m := range members {
		hosts[m.Node.Host()] = true
	}
	return len(hosts)
}

func (w *world) take(s Step) {
	g, copies, holds := w.v.Groups[s.Group], w.v.Placement.Copies, w.hosts[s.Node.Host()].Holds
	before, born := countHosts(w.copies(g)), cluster.GroupID(w.id())
	data, has := holds[s.Node]
	if w.hosts[s.Host].Away || s.Kind == Empty && before < copies ||
		s.Kind == Follow && (has && data != g.ID ||
			g.Move.Slots.IsEmpty() && memberOn(g, s.Host) != "") {
		w.t.Fatalf("not allowed: %v\n%v", s, w.v)
	}
	switch w.taken++; s.Kind {
	case Propose:
		w.apply(s.Command)
		if m, _ := g.Member(s.Node); s.Command.Name() == "leave" && !m.Joining {
			holds[s.Node] = g.ID
		}
	case Follow:
		w.apply(cluster.AddMember{On: g.On(), Member: w.node(s.Node)})
		w.copied += bytesOf(g, &w.sizes)
		delete(holds, s.Node)
	case HandOver:
		w.promote(g, cluster.HandOver, s.Node)
	case Split:
		w.apply(cluster.Split{On: g.On(), By: g.Primary, Plan: g.Splitting, New: born,
			Copies: min(copies, len(g.InSync())-len(g.Move.To))})
	case Empty:
		delete(holds, s.Node)
	}
	for _, id := range []cluster.GroupID{g.ID, born} {
		now, ok := w.v.Groups[id]
		if ok && (countHosts(w.copies(now)) < min(before, copies) ||
			s.Kind == Propose &&
				countHosts(w.alive(now)) < min(countHosts(w.alive(g)), copies, 2)) {
			w.t.Fatalf("%v has cost a copy:\n%v\n%v", s, g, now)
		}
	}
}

func bytesOf(g cluster.Group, sizes *Sizes) (bytes int64) {
	for s := range g.Slots.Shards() {
		bytes += sizes[s]
	}
	return bytes
}

// unevenness returns by how much the first n hosts miss their share at most, as a ratio.
func unevenness(v cluster.View, sizes *Sizes, n int) (led, held float64) {
	leads, holds := map[string]float64{}, map[string]float64{}
	share := float64(bytesOf(cluster.Group{Slots: cluster.AllSlots()}, sizes)) / float64(n)
	for _, g := range v.Groups {
		part := float64(bytesOf(g, sizes)) / share
		leads[g.Primary.Node.Host()] += part
		for _, m := range g.Members {
			holds[m.Node.Host()] += part / float64(len(g.Members))
		}
	}
	for i := range n {
		led, held = max(led, math.Abs(leads[name(i)]-1)), max(held, math.Abs(holds[name(i)]-1))
	}
	return led, held
}

// rests fails unless the plan ends, and each group then has its copies in good places.
func (w *world) rests() {
	w.t.Helper()
	waits, copies := w.settle(), min(w.v.Placement.Copies, len(w.v.Hosts))
	if len(waits) > 0 == (copies == w.v.Placement.Copies) {
		w.t.Fatalf("the plan is %v\n%v", waits, w.v)
	}
	for _, g := range w.v.Groups {
		zones := map[string]bool{}
		for _, m := range g.Members {
			zones[w.v.Hosts[m.Node.Host()].Zone] = true
		}
		if len(g.Members) != copies || countHosts(w.copies(g)) != copies || !g.Move.IsZero() ||
			!g.Splitting.IsZero() || g.Copies > copies || w.zones >= copies && len(zones) < copies {
			w.t.Fatalf("badly placed: %v\n%v", g, w.v)
		}
	}
}
