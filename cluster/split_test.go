package cluster

import (
	"errors"
	"testing"
)

// splittable returns a view with one group of four members in sync, and its planned split.
func splittable(t *testing.T) (View, Split) {
	t.Helper()
	v, id := View{Level: GrowthLevel}, NewGroupID()
	apply := func(c Command) {
		t.Helper()
		b, err := EncodeCommand(c)
		if err == nil {
			c, err = DecodeCommand(b)
		}
		if err == nil {
			v, err = v.Apply(c)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range []NodeID{"a", "b", "c", "d"} {
		n := NodeInfo{ID: node, Incarnation: 1, Store: NewStoreID()}
		apply(Announce{n})
		if node == "a" {
			apply(OpenGroup{View: v.Version, Group: id, Label: "x", Node: n.MemberID(),
				Reign: NewReignID(), First: 1, Slots: AllSlots()})
			continue
		}
		apply(AddMember{v.Groups[id].On(), n.MemberID()})
		apply(Confirm{v.Groups[id].On(), v.Groups[id].Primary, n.MemberID()})
	}
	plan := SplitPlan{Slots: Shard(255).Slots(), To: []NodeID{"d", "c"}}
	apply(PlanSplit{v.Groups[id].On(), plan})
	g := v.Groups[id]
	return v, Split{On: g.On(), By: g.Primary, Plan: plan, New: NewGroupID(), Copies: 2, End: 7}
}

func TestSplitMakesATwin(t *testing.T) {
	v, c := splittable(t)
	next, err := v.Apply(c)
	if err == nil {
		next, err = DecodeView(EncodeView(next))
	}
	if err != nil {
		t.Fatal(err)
	}
	old, born := v.Groups[c.Group], next.Groups[c.New]
	if next.Version != v.Version+1 || len(next.Former) > 0 || !next.Unowned().IsEmpty() ||
		born.Reign != old.Reign || born.Members[0] != old.Members[2] || !born.Primary.IsZero() ||
		born.Transition.To != "d" || born.Birth.End != 7 || !born.Continues(old.ID) {
		t.Errorf("%v\nbecame\n%v", v, next)
	}
	if _, err := next.Apply(c); !errors.Is(err, ErrStaleCommand) {
		t.Errorf("a second time: %v", err)
	}
}

func TestForkKeepsVersions(t *testing.T) {
	a := History{Group: NewGroupID(), Reigns: []Reign{{Epoch: 1, ID: NewReignID(), First: 3}}}
	b, _ := a.Fork(NewGroupID()).Append(Reign{Epoch: 2, ID: NewReignID(), First: 10})
	a, _ = a.Append(Reign{Epoch: 2, ID: NewReignID(), First: 12})
	encoded, _ := b.AppendBinary(nil)
	b, _, err := DecodeHistory(encoded)
	if err != nil || a.Common(b, 20, 20) != 9 {
		t.Fatalf("%v; common up to %d", err, a.Common(b, 20, 20))
	}
	for lsn := LSN(1); lsn < 20; lsn++ {
		v := a.VersionAt(lsn)
		if (v == b.VersionAt(lsn)) != (lsn < 10) || b.Contains(v) != (lsn >= 3 && lsn < 10) {
			t.Errorf("%v is %v after the split; contained: %t", v, b.VersionAt(lsn), b.Contains(v))
		}
	}
}
