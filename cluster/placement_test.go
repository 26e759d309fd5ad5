package cluster

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestHostOfANode(t *testing.T) {
	for id, want := range map[NodeID]string{
		"a": "a", "a1": "a1", "a#2": "a", "a#b#12": "a#b", "a#": "a#", "#2": "#2", "": "",
	} {
		if got := id.Host(); got != want {
			t.Errorf("%q is on %q", id, got)
		}
	}
}

func TestPlacementRules(t *testing.T) {
	v, s := splittable(t)
	try := func(c Command, want error) {
		t.Helper()
		before := EncodeView(v)
		next, err := v.Apply(c)
		if !errors.Is(err, want) || !bytes.Equal(before, EncodeView(v)) {
			t.Fatalf("%+v: %v, want %v and the old view untouched", c, err, want)
		}
		b, _ := EncodeCommand(c)
		if back, _ := DecodeCommand(b); want == nil && !reflect.DeepEqual(back, c) {
			t.Errorf("%+v is decoded as %+v", c, back)
		}
		if v, err = DecodeView(EncodeView(next)); err != nil || !reflect.DeepEqual(v, next) {
			t.Fatalf("%v is decoded as %v: %v", next, v, err)
		}
	}
	p := Placement{Copies: 3, Spread: true, Paused: true, Floor: 9}
	try(SetPlacement{}, ErrInvalid)
	try(SetPlacement{New: Placement{Copies: 1, Floor: -1}}, ErrInvalid)
	try(SetPlacement{New: p}, nil)
	try(SetPlacement{New: p}, nil)
	try(SetPlacement{New: Placement{Copies: 2}}, ErrStaleCommand)

	a, x := HostInfo{ID: "a", Zone: "z", Draining: true, Trouble: "t"}, HostInfo{ID: "x"}
	try(SetHost{}, ErrInvalid)
	try(SetHost{New: HostInfo{ID: "a#2"}}, ErrInvalid)
	try(SetHost{New: x}, nil)
	try(SetHost{Old: x}, nil)
	try(SetHost{New: a}, nil)
	try(SetHost{New: HostInfo{ID: "a"}}, ErrStaleCommand)
	try(SetHost{Old: a}, ErrRefused)

	plan := func(m Move) PlanMove { return PlanMove{v.Groups[s.Group].On(), v.Version, m} }
	move := Move{To: []NodeID{"x"}, From: "a", Lead: true, Reason: "r"}
	split := Move{To: s.Plan.To, Slots: s.Plan.Slots}
	try(plan(move), ErrRefused)
	try(PlanSplit{On: s.On}, nil)
	try(plan(Move{From: "a"}), ErrInvalid)
	try(plan(Move{To: move.To, From: "x"}), ErrInvalid)
	try(plan(Move{To: move.To, Reason: strings.Repeat("r", MaxReason+1)}), ErrInvalid)
	try(plan(Move{To: move.To, Slots: AllSlots()}), ErrRefused)
	late := plan(move)
	try(SetHost{New: x}, nil)
	try(late, ErrStaleCommand)
	if try(plan(move), nil); v.Groups[s.Group].Home != "x" {
		t.Fatal(v)
	}
	try(plan(split), ErrRefused)
	for _, m := range []Move{{}, split, {}} {
		if try(plan(m), nil); !v.Groups[s.Group].Splitting.Equal(m.split()) {
			t.Fatal(v)
		}
	}
}

func FuzzDecodePlacement(f *testing.F) {
	p, h := Placement{Copies: 3, Floor: 1}, HostInfo{ID: "a", Zone: "z"}
	move := PlanMove{Move: Move{To: []NodeID{"a"}, Slots: Shard(1).Slots(), Reason: "r"}}
	for _, c := range []Command{SetPlacement{New: p}, SetHost{New: h}, move} {
		b, _ := EncodeCommand(c)
		f.Add(b)
	}
	f.Add(EncodeView(View{Placement: p, Hosts: map[string]HostInfo{"a": h, "b": {ID: "b"}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := DecodeView(b); err == nil && !bytes.Equal(EncodeView(v), b) {
			t.Errorf("a second encoding of %v", v)
		}
		if c, err := DecodeCommand(b); err == nil {
			again, _ := EncodeCommand(c)
			if v, _ := (View{Level: GrowthLevel}).Apply(c); !bytes.Equal(again, b) ||
				v.Check() != nil {
				t.Errorf("%+v has a second encoding, or makes a bad view: %v", c, v.Check())
			}
		}
	})
}
