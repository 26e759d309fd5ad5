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
	for _, starts := range []string{ // ! stands before a type that clashes, and w: names a host
		"a !b !A ab !ac b a",
		"a ab a ac ab",    // a rollback, and then another field
		"az a ab a az ac", // and a late worker in between
		"ab a !aB",        // the records still have the dropped field
		"a ab a " + strings.Repeat("ab ", 16) + "!ac", // that start is long ago
		"a !b1 !A1 b1^ a !c1^ C2^",
		"ab a1 ac1 ab abd",
		"abx ab1^ abx abxy bxy1^",        // a version comes again after a rollback
		"a ab w:a !ac",                   // a late worker is no rollback
		"ax w:ax a ay w:ayz",             // it catches up first
		"a ab a w:ac",                    // a new host comes after a rollback
		"w:a a ab !v:ac",                 // but not after a host that has gone
		"abc w:ab v:ac abcd w:a abd !ae", // tools have a few fields of the service
	} {
		var h History
		for i, text := range strings.Fields(starts) {
			text, want := strings.CutPrefix(text, "!")
			host, text := text[:strings.Index(text, ":")+1], text[strings.Index(text, ":")+1:]
			if d, clashes := h.Clash(host, typeOf(text)); clashes != want {
				t.Errorf("%q: start %d got %v, %t", starts, i+1, d, clashes)
			} else if !clashes {
				h.Start(host, typeOf(text))
			}
		}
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
	} {
		var h History
		for _, text := range strings.Fields(starts) {
			h.Start("", typeOf(text))
		}
		if got := h.MayReplace("y", "x", 0); got != want {
			t.Errorf("%q: got %t", starts, got)
		}
	}
}

func TestHistoryStaysSmallAndForgetsNoType(t *testing.T) {
	var h History
	for i := range 100 {
		h.Start("", NewType(Fields{"": kindStruct, strings.Repeat("a", i+1): kindBool}, 0, false))
	}
	if h.Start("", h.Types[99]) {
		t.Error("a restart has changed the history")
	} else if h.Types[99-keptFields].Fields != nil {
		t.Error("an old type still has its fields")
	}
	first := NewType(Fields{"": kindStruct, "a": kindBool}, 0, false)
	if _, clashes := h.Clash("", first); clashes {
		t.Error("the first type clashes")
	}
}
