package jsonvalue

import (
	"strings"
	"testing"
)

// typeOf reads a type such as "aB1^": each letter is a field, which is a string if it is a capital.
// A digit is the version, and ^ says that the program upgrades.
func typeOf(text string) Type {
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
	for _, starts := range []string{ // ! stands before a type that clashes
		"a !b !A ab !ac b a",
		"a ab a ac ab",    // a rollback, and then another field
		"az a ab a az ac", // and a late worker in between
		"ab a !aB",        // the records still have the dropped field
		"a ab a " + strings.Repeat("ab ", 16) + "!ac", // that start is long ago
		"a !b1 !A1 b1^ a !c1^ C2^",
		"ab a1 ac1 ab abd",
	} {
		var h History
		for i, text := range strings.Fields(starts) {
			text, want := strings.CutPrefix(text, "!")
			if d, clashes := h.Clash(typeOf(text)); clashes != want {
				t.Errorf("%q: start %d got %v, %t", starts, i+1, d, clashes)
			} else if !clashes {
				h.Start(typeOf(text))
			}
		}
	}
}

func TestHistoryStaysSmallAndForgetsNoType(t *testing.T) {
	var h History
	for i := range 100 {
		h.Start(NewType(Fields{"": kindStruct, strings.Repeat("a", i+1): kindBool}, 0, false))
	}
	if h.Start(h.Types[99]) {
		t.Error("a restart has changed the history")
	} else if h.Types[99-keptFields].Fields != nil {
		t.Error("an old type still has its fields")
	}
	if _, clashes := h.Clash(NewType(Fields{"": kindStruct, "a": kindBool}, 0, false)); clashes {
		t.Error("the first type clashes")
	}
}
