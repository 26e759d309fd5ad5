package jsonvalue

import (
	"strings"
	"testing"
)

// typeOf reads a type such as "aB1^": each letter is a field, which is a string if it is a capital.
// A digit is the version, and ^ says that the program upgrades. A prefix such as "tool:" names
// another program.
func typeOf(text string) Type {
	if name, rest, found := strings.Cut(text, ":"); found {
		t := typeOf(rest)
		t.program = name
		return t
	}
	fields, version := Fields{"": kindStruct}, 0
	for _, c := range strings.TrimSuffix(text, "^") {
		switch {
		case c <= '9':
			version = int(c - '0')
		case c <= 'Z':
			fields[strings.ToLower(string(c))] = kindString
		default:
			fields[string(c)] = kindInteger
		}
	}
	return NewType(fields, version, strings.HasSuffix(text, "^"))
}

func TestHistory(t *testing.T) {
	// ! stands before a type whose doubts a value confirms, and ? if they are cleared.
	for _, starts := range []string{
		"a !b !A ab !ac b a",
		"a ab a ac ab",          // a rollback, and then another field
		"a ab a ab !ac",         // and forward again
		"a ab abc a abc !ad",    // the latter in one step
		"ab a !aB",              // the records still have the dropped field
		"abcde ab abcde !abcdf", // a tool hides no renaming
		"abc ab abcd abe",       // two services add fields
		"abc ab abe abce",       // one takes up a field of the other
		"ab ?ac acd !ace",       // a misspelt field
		"ab ?aB ab abc",         // two branches
		"a !b1 !A1 b1^ a !c1^ C2^",
		"ab a1 ac1 ab abd",
		"a ab1^ ab1 !ac1",         // an older version hides no renaming
		"abx ab1^ abx abxy bxy1^", // a version comes again after a rollback
		"abc ab abc !abd",         // a restart puts a type back in the place of another
		"abc tool:ab !abd",
		"abc tool:ab abc tool:abe", // a tool that runs each night adds a field
		"ab worker:ab abc worker:abd",
		"other:abcx ab abc !abd",
		"abc !next:abd", // the main package has moved
	} {
		var h History
		for i, text := range strings.Fields(starts) {
			next := typeOf(strings.TrimLeft(text, "!?"))
			doubts := h.Doubts(next)
			if (doubts != nil) != strings.ContainsAny(text, "!?") {
				t.Errorf("%q: start %d got the doubts %v", starts, i+1, doubts)
			} else if text[0] != '!' {
				h.Start(next, doubts)
			}
		}
	}
}

func TestChangesUpgrade(t *testing.T) {
	for starts, want := range map[string]bool{
		"a1^":            false,
		"a a1^":          true,
		"a a1^ ab1^":     false,
		"a a1^ a a1^":    false,
		"a a1^ a2^":      true,
		"a a1^ a1":       true,
		"a a1^ a1 ab1":   false,
		"ab ab1^ a1 ab1": true, // the first without it was a tool
		"a a1":           false,
	} {
		var h History
		var got bool
		for _, text := range strings.Fields(starts) {
			got = h.ChangesUpgrade(typeOf(text))
			h.Start(typeOf(text), nil)
		}
		if got != want {
			t.Errorf("%q: got %t", starts, got)
		}
	}
}

func TestAdoptFindsTheCurrentTypes(t *testing.T) {
	var h History
	h.Adopt(History{Types: []Type{typeOf("a"), typeOf("ab")}})
	if h.Doubts(typeOf("ac")) == nil || h.Doubts(typeOf("abc")) != nil {
		t.Errorf("got %+v, want only the second type to be current", h)
	}
}

func TestOnlyAConversionReplacesAField(t *testing.T) {
	for starts, want := range map[string]bool{
		"":              true,
		"ay1^":          true,
		"ax ay1^":       true,
		"ax axy1^ ay2^": true,
		"ax axy ay1^":   false,
		"ax a1^ ay1^":   false,
		"axy ax ay1^":   false,
		"ax a1^ ay2^":   false,

		"ax a ay1^":       false,
		"ax tool:a ay1^":  true,
		"a other:ax ay1^": false,
		"ax moved:ay1^":   true,
	} {
		var h History
		for _, text := range strings.Fields(starts) {
			h.Start(typeOf(text), nil)
		}
		if got := h.MayReplace("y", "x", 0); got != want {
			t.Errorf("%q: got %t", starts, got)
		}
	}
}

func TestHistoryStaysSmallAndForgetsNoType(t *testing.T) {
	var h History
	named := func(length int) Type {
		return NewType(Fields{"": kindStruct, strings.Repeat("a", length): kindBool}, 0, false)
	}
	for i := range 100 {
		h.Start(named(i+1), h.Doubts(named(i+1)))
	}
	if h.Types[99-keptFields].Fields != nil {
		t.Error("an old type still has its fields")
	}
	if h.Doubts(named(1)) != nil {
		t.Error("the first type raises a doubt")
	}
}
