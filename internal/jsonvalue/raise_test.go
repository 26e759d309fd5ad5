package jsonvalue

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/program"
)

// The last type of each history writes a value of version 0 that holds something in the field x.
func TestRaisingTheVersion(t *testing.T) {
	const erases, keeps, fails = "erases", "keeps", "fails"
	for starts, want := range map[string]string{
		"a1":                                  erases, // nobody knows the field
		"ax a1":                               erases,
		"ax a a1":                             erases,
		"ax tool:ax a1":                       erases, // its own program has removed it
		"ax ax1 a1":                           keeps,
		"ax other:ax2 a1":                     keeps,
		"a other:ax a1":                       keeps, // the other service is deployed later
		"a other:ax ab1^":                     keeps,
		"ax ay1^":                             erases,
		"ax ay1^ ayz1^ ay1^":                  erases, // a rollback
		"ax worker:ax ay1^ worker:ay1^":       erases,
		"ax worker:ax ay1^ ayz1^ worker:ay1^": erases,
		"ax ay1^ az2^":                        erases,
		"ax ay1^ ay1 a1":                      erases, // the conversion has gone
		"ax a1 worker:a1":                     erases, // a program that is younger than the change
		"ax ay1^ worker:ay1^":                 erases,
		"ax ay1^ worker:ayz1^":                erases,
		"ax ay1^ ayz1^ worker:ay1^":           erases,
		"ax ay1^ az2^ worker:az2^":            erases,
		"ax other:ax a1 worker:a1":            keeps,
		"files:ax files:a1":                   keeps, // it may be another program
		"files:ax files:ay1^":                 keeps,
		"files:ax files:ay1^ files:ayz1^ files:ay1^": keeps,
		"a files:ax a1":             keeps,
		"files:ax files:a1 a1":      erases, // it is now built from its package
		"ax ay1^ tool:ay1":          keeps,  // it has not converted the field
		"ax ay1^ az2^ tool:ay2^":    fails,
		"ax ay1^ tool:a1":           fails,
		"ax ay1^ tool:a1^":          fails,
		"ax tool:ax ay1^ tool:a1^":  fails,
		"ax tool:a1^ ay1^ tool:a1^": fails,
	} {
		var h History
		var own Type
		for text := range strings.FieldsSeq(starts) {
			own = typeOf(strings.Replace(text, "files", program.Unnamed, 1))
			h.Start(own, nil)
		}
		got := erases
		if h.Unconverted(own, 0, []string{"x"}) != nil {
			got = fails
		} else if h.Keeps(own, "x") {
			got = keeps
		}
		if got != want {
			t.Errorf("%q: the write %s, want that it %s", starts, got, want)
		}
	}
}
