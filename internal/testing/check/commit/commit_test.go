//go:build heavy

package commit

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/internal/testing/check/explore"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// The bounds in which defects are planted.
var (
	apart = bounds{groups: [2]slots{home, second}, failovers: 2, pending: 3}
	// The home's group has all slots at first, so its commit may need no decision.
	secondLeaves = bounds{groups: [2]slots{home | second}, leaving: second, pending: 2}
	// The split takes the home slot, with its receipt and decision.
	homeLeaves = bounds{groups: [2]slots{home | second, third}, leaving: home, pending: 1}
	// The split divides the requests to the other group.
	thirdLeaves = bounds{groups: [2]slots{home, second | third}, leaving: third, pending: 1}

	lastApart = bounds{groups: [2]slots{home, second}, failovers: 2, pending: 3, lastAgent: true}
	// The split divides the commit of the last agent, or takes its decision.
	lastLeaves = bounds{groups: [2]slots{home | second, third}, leaving: home, pending: 1,
		lastAgent: true}
)

// everyLayout returns the ways to have three slots in one or two groups, and to split one off.
// The first ones have a last agent.
func everyLayout(failovers, pending uint8) []bounds {
	return []bounds{
		{[2]slots{home, second | third}, third, failovers, pending, true},
		{[2]slots{home | second, third}, second, failovers, pending, true},
		{[2]slots{home | second, third}, home, failovers, pending, true},
		{[2]slots{home, second | third}, third, failovers, pending, false},
		{[2]slots{home | second, third}, second, failovers, pending, false},
		{[2]slots{home | second, third}, home, failovers, pending, false},
		{[2]slots{home | second | third}, third, failovers, pending, false},
		{[2]slots{home | second | third}, home | second, failovers, pending, false},
		{[2]slots{home | second | third}, home, failovers, pending, false},
		{[2]slots{home | second | third}, second | third, failovers, pending, false},
	}
}

func TestCommitIsAtomic(t *testing.T) {
	testkit.Slow(t)
	all := append([]bounds{apart, secondLeaves, homeLeaves, thirdLeaves, lastApart, lastLeaves},
		everyLayout(testkit.BySize[uint8](1, 1, 3), testkit.BySize[uint8](2, 2, 3))...)
	for _, b := range all {
		t.Run(fmt.Sprintf("%+v", b), func(t *testing.T) {
			r := search(b, "")
			if t.Log(r); r.Broken != "" {
				t.Fail()
			}
		})
	}
}

// Each defect is planted within bounds in which TestCommitIsAtomic finds nothing.
func TestPlantedDefects(t *testing.T) {
	for _, c := range []struct {
		defect string
		in     bounds
		breaks string
	}{
		{"a prepare is sent again", apart, appliedTwice},
		{"a prepare is answered before its commit point", apart, half},
		{"two runs share an ID", apart, half},
		{"the caller aborts after a lost answer", apart, denied},
		{"a commit that is still on its way counts as not arrived", apart, denied},
		{"nil precedes the resolves", apart, unreadable},
		{"too old counts as refused", apart, denied},
		{"a commit ignores the cutoff", apart, half},
		{"a commit renames its receipt", apart, half},
		{"the receipt is the only decision", apart, unreadable},
		{"a decision is deleted early", apart, unreadable},
		{"nobody asks", apart, explore.NoRest},
		{"an outcome is told before its commit point", apart, undecided},
		{"an abort leaves no receipt", apart, half},
		{"an abort by the cutoff does not wait", apart, half},
		{"the finisher does not wait", apart, undecided},
		{"a resolve is answered before its commit point", apart, unreadable},
		{"a deposed primary says that it has no intent", apart, unreadable},

		{"a prepare ignores slots that have left", thirdLeaves, half},
		{"a prepare that may have arrived is divided anew", thirdLeaves, appliedTwice},
		{"a resolve covers slots that have left", thirdLeaves, unreadable},
		{"a resolve covers held slots", thirdLeaves, unreadable},
		{"intents stay behind in a split", thirdLeaves, half},
		{"held slots need no decision", secondLeaves, unreadable},
		{"a repeated commit covers the slots that are writable now", secondLeaves, unreadable},
		{"a split does not wait for the commit point", secondLeaves, undecided},
		{"the decision stays behind in a split", homeLeaves, unreadable},
		{"the receipt stays behind in a split", homeLeaves, half},
		{"the cutoff stays behind in a split", homeLeaves, half},

		{"the commit of a last agent is sent again", lastApart, appliedTwice},
		{"the caller prepares after a lost answer", lastApart, denied},
		{"the caller aborts after a lost answer", lastApart, denied},
		{"a last agent ignores the receipt", lastApart, half},
		{"a last agent ignores the cutoff", lastApart, half},
		{"a last agent answers before its commit point", lastApart, undecided},
		{"an ask ignores the decision", lastApart, denied},
		{"the finisher leaves no receipt", lastApart, denied},
		{"forgotten counts as refused", lastApart, denied},
		{"a last agent ignores slots that have left", lastLeaves, half},
	} {
		t.Run(c.defect, func(t *testing.T) {
			r := search(c.in, c.defect)
			if t.Log(r); r.Broken != c.breaks {
				t.Errorf("want: %s", c.breaks)
			}
		})
	}
}
