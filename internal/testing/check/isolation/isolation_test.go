//go:build heavy

package isolation

import (
	"testing"

	"github.com/hessonite/kv/internal/testing/check/explore"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	failing   = world{faults: failovers, maxFaults: 1}
	forgetful = world{faults: forgetting, maxFaults: 1}
	splitting = world{faults: splits, maxFaults: 1}
	sparse    = world{absent: x | y}
	slow      = world{slowWrites: true}
	slowNoX   = world{slowWrites: true, absent: x}
	slowNoZ   = world{slowWrites: true, absent: z}
)

const (
	pointCalls = `w:x, w:y, r:x, r:y, r:x r:y, r:y r:x, w:xy, r:x w:y, r:y w:x, r:x w:x,
		r:x r:y w:xy, r:x w:yz, if:x w:y, cut:xyz`
	absentCalls = `w:x, d:x, get:y, r:x r:y, d:x w:y, d:xy, w:xy, r:x w:y, r:y w:x, r:y d:x,
		r:x d:y, if:x w:z, cut:xyz`
	rangeCalls = `w:x, d:x, w:z, w:xy, d:z w:y, r:y w:z, scan:xyz, head:xz w:y, scan:xz w:x,
		r:y scan:xz w:z`
	tokenCalls = `w:z, w:xz, w:yz, r:x r:z, r:xz r:y, r:xyz, r:z w:z, r:x w:z, r:z w:xy,
		r:xz w:xyz, scan:xz w:y`
	mutexCalls = `w:x, get:x, get:z, r:x w:z, r:z w:x, r:z w:xy, r:x r:z`
)

// Each mix of two calls from a menu is serializable, and at the long size each mix of three.
func TestEveryMixIsSerializable(t *testing.T) {
	for _, c := range []struct {
		name string
		in   world
		menu string
	}{
		{"single keys", failing, pointCalls},
		{"absent keys", sparse, absentCalls},
		{"ranges", slow, rangeCalls},
		{"ranges without x", slowNoX, rangeCalls},
		{"ranges without z", slowNoZ, rangeCalls},
		{"forgotten runs", forgetful, tokenCalls},
		{"a split", splitting, tokenCalls},
		{"the mutex", slow, mutexCalls},
	} {
		t.Run(c.name, func(t *testing.T) {
			holds(t, c.in, mixes(parse(c.menu), testkit.BySize(2, 2, 3)))
		})
	}
}

// Two readers must not see two writes in different orders.
func TestNoLongFork(t *testing.T) {
	var all [][]call
	for _, readers := range []string{
		"r:x r:y, r:y r:x", "r:x r:y, cut:xyz", "cut:xyz, cut:xyz", "r:x w:y, r:y w:x",
	} {
		all = append(all, parse("w:x, w:y, "+readers))
	}
	holds(t, failing, all)
}

// Two calls meet all kinds of faults, with any keys absent.
func TestFaultsTogether(t *testing.T) {
	const few = "scan:xz w:yz, r:z d:x"
	all := mixes(parse(testkit.BySize(few, few, rangeCalls+","+tokenCalls)), 2)
	for _, absent := range testkit.BySize([]keys{x}, []keys{x}, []keys{0, x, z, allKeys}) {
		holds(t, world{absent: absent, faults: failovers | forgetting | splits, maxFaults: 2,
			slowWrites: true}, all)
	}
}

func holds(t *testing.T, w world, all [][]call) {
	t.Helper()
	holdsIn(t, search, w, all)
}

func holdsIn(t *testing.T, search func(world, []call, string) explore.Result, w world, all [][]call) {
	t.Helper()
	states := 0
	for _, calls := range all {
		r := search(w, calls, "")
		if states += r.States; r.Broken != "" {
			t.Fatalf("%s in %+v: %v", names(calls), w, r)
		}
	}
	t.Logf("%d mixes, %d states", len(all), states)
}

// defects name the calls that show each defect.
var defects = []struct {
	name  string
	in    world
	calls string
}{
	{"a read passes an intent", world{}, "w:xy, r:x r:y"},
	{"a linearizable Get passes an intent", world{}, "w:xy, get:x, get:y"},
	{"a write passes an intent", world{}, "w:x, r:x r:y w:xy"},
	{"a condition passes an intent", world{}, "w:xy, get:y, if:x w:z"},
	{"a condition leaves no intent", world{}, "if:x w:y, r:y w:x"},
	{"a plain write skips the table", world{}, "w:xz, r:x r:z"},
	{"a prepare breaks no reader", world{}, "w:xy, r:x r:y"},
	{"an intent ends before its resolve is applied", world{}, "w:xy, r:x r:y"},
	{"a resolve ignores the ID", world{}, "w:xy, w:xy"},
	{"a read does not check the other groups", world{}, "w:xy, r:x r:y"},
	{"parallel reads skip the token of the last answer", world{}, "w:xy, r:xy"},
	{"a commit checks outside the mutex", world{}, "r:x w:z, r:z w:x"},
	{"a commit is applied outside the mutex", slow, "r:x w:z, w:x, get:z"},
	{"a prepare checks no token", world{}, "w:x, r:x w:xy"},
	{"the check precedes the prepares", world{}, "r:x w:y, r:y w:x"},
	{"one writing group does not prepare", world{}, "r:x w:y, r:y w:x"},
	{"a group with a prepare is not checked again", world{}, "r:x w:yz, r:y w:x"},
	{"a cut passes an intent", world{}, "w:xy, cut:xyz"},
	{"a cut takes one round", world{}, "w:x, w:y, cut:xyz"},

	{"a last agent passes an intent", world{}, "w:xy, w:xy, r:xy"},
	{"a last agent breaks no reader", world{}, "w:xy, r:x r:y"},
	{"a last agent does not check the reads of its keys", world{}, "w:x, r:x w:xy"},
	{"a last agent checks only the reads of its keys", world{}, "r:z w:xy, r:x w:z"},
	{"a last agent ignores reads in other groups", world{}, "r:z w:xy, r:y w:z"},

	{"an unknown token is intact", failing, "w:x, r:x w:x"},
	{"a new primary loads no intents", failing, "w:xy, r:x r:y"},
	{"a check goes by the ID alone", forgetful, "w:xz, r:x r:z"},
	{"a read does not check an older token of its own group", forgetful, "w:xz, r:x r:z"},
	{"a read looks its run up again after it has read", forgetful, "w:xy, w:x, r:x w:x"},

	{"a read of an absent key is not entered", sparse, "w:x, r:x w:x"},
	{"a read of an absent key passes an intent", sparse, "w:xy, r:x r:y"},
	{"a prepare omits an absent key", sparse, "d:x w:y, r:y w:x"},
	{"a Delete that finds nothing passes an intent", sparse, "w:xy, get:y, d:x"},
	{"a deletion breaks no reader", world{}, "d:xz, r:x r:z"},

	{"a range is entered after the read", slowNoX, "w:x, scan:xz w:x"},
	{"a page does not take the locks", slowNoX, "w:x, scan:xz w:x"},
	{"a page looks for intents before it takes the locks", slowNoX, "w:xy, scan:xyz"},
	{"a page passes an intent on an absent key", slowNoX, "w:xy, scan:xyz"},
	{"a hit during a page is dropped", slowNoX, "w:x, scan:xz w:x"},
	{"a page notes the latest hit, not the nearest", slow, "w:x, w:z, head:xz w:x"},
	{"only the keys that a page found stay in the table", slowNoX, "w:x, scan:xz w:x"},
	{"the last page is trimmed too", slowNoZ, "w:z, scan:xz w:z"},
	{"a page is read again without the locks", slowNoX, "w:x, scan:xz w:x"},
	{"a page is read again without a wait for intents", slowNoX, "w:xy, scan:xyz"},
	{"reading a page again forgives earlier hits", slow, "w:xz, scan:xz"},
	{"a range is not checked after the prepares", slowNoX, "r:y w:x, scan:xz w:y"},
	{"an intent covers a key that was read in a range", slow, "w:x, head:xz w:xy"},

	{"tokens go by group", splitting, "w:z, r:z w:yz"},
	{"the old group keeps its runs in a split", splitting, "w:yz, r:xz r:y"},
	{"the new group of a split loads no intents", splitting, "w:xz, w:yz, r:z r:y"},
	{"a page ignores slots that have left", splitting, "scan:xz"},
}

// The calls are serializable without the defect, and not with it.
func TestPlantedDefects(t *testing.T) {
	for _, d := range defects {
		t.Run(d.name, func(t *testing.T) {
			calls := parse(d.calls)
			holds(t, d.in, [][]call{calls})
			r := search(d.in, calls, d.name)
			if t.Log(r); r.Broken != notSerial {
				t.Error("the defect was not found")
			}
		})
	}
}
