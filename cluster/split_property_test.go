package cluster

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/hessonite/kv/internal/testing/property"
)

func applied(tb testing.TB, v View, c Command) View {
	tb.Helper()
	next, err := v.Apply(c)
	if err != nil {
		tb.Fatalf("%s: %v", c.Name(), err)
	}
	return next
}

// viewOfSix has one group with eight shards, and six members in sync.
func viewOfSix(tb testing.TB) View {
	v, id := View{Level: GrowthLevel}, GroupID{9}
	for i, node := range []NodeID{"a", "b", "c", "d", "e", "f"} {
		n := NodeInfo{ID: node, Incarnation: 1, Store: StoreID{byte(i + 1)}, Kind: StoreKind(i % 2)}
		if v = applied(tb, v, Announce{n}); i == 0 {
			v = applied(tb, v, OpenGroup{View: v.Version, Group: id, Label: "x", Node: n.MemberID(),
				Reign: ReignID{1}, First: 1, Slots: Slots(0, 8*SlotsPerShard-1)})
		}
		v = applied(tb, v, AddMember{v.Groups[id].On(), n.MemberID()})
		v = applied(tb, v, Confirm{v.Groups[id].On(), v.Groups[id].Primary, n.MemberID()})
	}
	return v
}

// viewWithSplits has made one split, and plans that of splitCommands.
func viewWithSplits(tb testing.TB) View {
	v, id := viewOfSix(tb), GroupID{9}
	plan := SplitPlan{Slots: Shard(7).Slots(), To: []NodeID{"f", "e"}}
	v = applied(tb, v, PlanSplit{v.Groups[id].On(), plan})
	v = applied(tb, v, Split{v.Groups[id].On(), v.Groups[id].Primary, plan, GroupID{11},
		2, 1 << 40})
	return applied(tb, v, PlanSplit{v.Groups[id].On(), splitCommands()[0].(Split).Plan})
}

// splitCommands each fit viewWithSplits.
func splitCommands() []Command {
	on := On{Group: GroupID{9}, Epoch: 1, Version: 14}
	plan := SplitPlan{Slots: Shard(0).Slots().Union(Shard(2).Slots()), To: []NodeID{"d", "c"}}
	return []Command{
		Split{On: on, By: MemberID{"a", StoreID{1}}, Plan: plan, New: GroupID{12},
			Copies: 2, End: 77},
		PlanSplit{On: on, Plan: plan},
		PlanSplit{On: on},
		SetCopies{On: on, Copies: MaxCopies},
		Leave{On: on, Member: MemberID{"b", StoreID{2}}, Copies: 3},
	}
}

func TestSplitCommandsNeedTheirFormat(t *testing.T) {
	for _, c := range splitCommands() {
		v := viewWithSplits(t)
		applied(t, v, c)
		b, _ := EncodeCommand(c)
		for b[0] = formatVersion; b[0] < formatGrowth; b[0]++ {
			if _, err := DecodeCommand(b); !errors.Is(err, ErrFormat) {
				t.Errorf("%s in format %d: %v", c.Name(), b[0], err)
			}
		}
	}
}

// seldom is true about one time in ten. Rapid favours small numbers, and the ends of a range.
func (g *commandGen) seldom(label string) bool { return rapid.IntRange(0, 7).Draw(g.t, label) == 5 }

func (g *commandGen) splitPlan(gr Group) (p SplitPlan) {
	for s := range gr.Slots.Shards() {
		if rapid.Bool().Draw(g.t, "shard leaves") {
			p.Slots = p.Slots.Union(s.Slots())
		}
	}
	if g.seldom("other slots") {
		p.Slots = p.Slots.Union(g.slots())
	}
	for _, m := range gr.Members {
		if m.MemberID != gr.Primary && rapid.Bool().Draw(g.t, "member leaves") {
			p.To = append(p.To, m.Node)
		}
	}
	if g.seldom("another node") {
		p.To = append(p.To, g.node().Node)
	}
	return p
}

// drawSplitting draws the commands of splits, among all others.
func (g *commandGen) drawSplitting() Command {
	gr, on := g.group()
	copies := rapid.SampledFrom([]int{1, 1, 2, 0, 3}).Draw(g.t, "copies")
	switch x := rapid.IntRange(0, 9).Draw(g.t, "splitting"); {
	case x > 5:
		return g.draw()
	case x == 5:
		return Leave{On: on, Member: g.member(gr), Copies: copies}
	case x == 4:
		return rapid.SampledFrom([]Command{SetCopies{on, copies},
			PlanSplit{On: on}}).Draw(g.t, "one")
	case gr.Primary.IsZero() && len(gr.InSync()) > 0 && !g.seldom("no primary"):
		return Promote{On: on, ID: gr.Transition.ID, Primary: gr.InSync()[0], InSync: gr.InSync(),
			Reign: ReignID(g.newID()), First: gr.First + 1}
	case gr.Splitting.IsZero() || x == 3:
		return PlanSplit{On: on, Plan: g.splitPlan(gr)}
	}
	c := Split{On: on, By: gr.Primary, Plan: gr.Splitting, New: GroupID(g.newID()), Copies: copies,
		End: gr.First}
	switch {
	case g.seldom("not the primary"):
		c.By = g.member(gr)
	case g.seldom("not the plan"):
		c.Plan = g.splitPlan(gr)
	case g.seldom("no new ID"):
		c.New = GroupID{9}
	}
	return c
}

// TestSplitProperties splits groups, and their parts, while all other commands interfere.
func TestSplitProperties(t *testing.T) {
	start, splits := viewOfSix(t), 0
	property.Check(t, func(t *rapid.T) {
		g := &commandGen{t: t, v: start, id: 100}
		w := &witness{t: t, reigns: map[GroupID]map[Epoch]ReignID{}, entitled: map[MemberID]bool{},
			left: map[membership]Incarnation{}}
		for _, m := range start.Groups[GroupID{9}].InSync() {
			w.entitled[m] = true
		}
		for range 50 {
			c, before := g.drawSplitting(), EncodeView(g.v)
			if s, ok := c.(Split); ok && s.New == (GroupID{9}) && !g.v.Knows(s.New) {
				continue // no view can tell that the ID was used
			}
			next, err := g.v.Apply(c)
			if !bytes.Equal(before, EncodeView(g.v)) {
				t.Fatalf("%#v changed the view that it was applied to", c)
			}
			w.step(g.v, c, next, err)
			if s, ok := c.(Split); ok && err == nil {
				splits++
				w.twins(g.v, s, next)
			}
			w.keptPlans(g.v, c, next)
			g.v = next
		}
	})
	if t.Logf("%d splits", splits); splits == 0 {
		t.Error("no group has split")
	}
}

// twins judges a split that was decided.
func (w *witness) twins(v View, c Split, next View) {
	old, a, b := v.Groups[c.Group], next.Groups[c.Group], next.Groups[c.New]
	both := slices.Concat(a.Members, b.Members)
	_, again := next.Apply(c)
	for rule, holds := range map[string]bool{
		"by the primary, as planned": c.By == old.Primary && c.Plan.Equal(old.Splitting) &&
			old.Transition == Transition{} && a.Splitting.IsZero() && b.Splitting.IsZero(),
		"one group more": len(next.Groups) == len(v.Groups)+1 && !v.Knows(c.New),
		"the slots are divided": a.Slots.Union(b.Slots).Equal(old.Slots) && !a.Slots.IsEmpty() &&
			b.Slots.Equal(c.Plan.Slots) && len(next.Former) == len(v.Former),
		"whole shards": b.Slots.Len() == len(slices.Collect(b.Slots.Shards()))*SlotsPerShard,
		"memberships stay": len(both) == len(old.Members) &&
			!slices.ContainsFunc(both, func(m Member) bool {
				return !slices.Contains(old.Members, m)
			}),
		"all who leave are in sync": len(b.InSync()) == len(c.Plan.To),
		"both have their copies": c.Copies > 0 &&
			min(len(a.InSync()), len(b.InSync())) >= c.Copies &&
			a.Copies == c.Copies && b.Copies == c.Copies,
		"the same reign": b.Epoch == old.Epoch && b.Reign == old.Reign && b.First == old.First &&
			b.Opener == old.Opener && a.Primary == old.Primary,
		"it begins by a failover": b.Primary.IsZero() &&
			b.Transition == Transition{Kind: Failover, ID: TransitionID(b.ID), To: c.Plan.To[0]},
		"it knows its birth": b.Birth.End == c.End && b.Birth.Epoch == old.Epoch &&
			slices.Equal(b.Birth.From, append(slices.Clone(old.Birth.From), old.ID)),
		"it is decided once": errors.Is(again, ErrStaleCommand),
	} {
		if !holds {
			w.t.Fatalf("%#v breaks the rule %q:\n%s%s", c, rule, v, next)
		}
	}
}

// keptPlans: no plan replaces another or names foreign slots, and a Leave leaves its copies.
func (w *witness) keptPlans(v View, c Command, next View) {
	for id, g := range next.Groups {
		was, p := v.Groups[id].Splitting, g.Splitting
		if !was.IsZero() && !p.IsZero() && !p.Equal(was) || !p.Slots.Minus(g.Slots).IsEmpty() {
			w.t.Fatalf("%#v made the plan %v of %v", c, p, was)
		}
	}
	l, ok := c.(Leave)
	if ok && next.Version > v.Version && len(next.Groups[l.Group].InSync()) < l.Copies {
		w.t.Fatalf("%#v left\n%s", c, next)
	}
}
