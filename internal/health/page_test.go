package health

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"
)

var stateNames = map[string]map[state]string{
	"role": {following: "following", heldDown: "held down", elected: "elected", serving: "serving",
		handingOver: "handing over", rebuffed: "rebuffed", resigned: "resigned",
		reinstated: "reinstated"},
	"member": {in: "in", recalled: "recalled", sidelined: "sidelined", dropped: "dropped",
		far: "far", missing: "missing"},
}

const pageIntro = `# Health

<!-- go generate ./internal/health writes this page. Do not edit it. -->

At each look, a node follows the first rule that applies to its own role. A primary then does the
same for each replica. [Protocol](protocol.md#one-sick-host-does-not-stop-the-others) gives the
reasons, and the [scripts](../../internal/health/testdata/README.md) show each rule at work.

- An *heir* is a member in sync that would lead better than the primary, and to which no hold-down
  forbids giving way. A healthy primary has one only if it is outside the primary zone.
- A replica is *lost* if its store has failed, if it has made no progress for ` + "`LagTimeout`" + `,
  or if neither the coordinator nor the primary hears from it.

## When a member is sick

A member is sick if one of these measures exceeds both its limit and what the others *excuse*. A
member in sync excuses %d times the worst that it has shown itself, up to a maximum. An excuse fades
to a third in %v. A load is excused only if all other members have had one.

| Measure | Limit for a replica | For a primary | Most that is excused |
|---|---|---|---|
| One stall | %v | %v | %v |
| Holding writers up without a pause | %v | %v | %v |
| Holding writers up now and then, within about %v | %v | %v | %v |
| Standing out as starved | %v | %v | %v |

A member holds writers up while it takes more than twice as long as the others, plus %v. But when
writers are as fast as the group, their whole queue forms at the slowest member. So the time in that
queue counts only if the others are idle for a third of the time, or if the member's link alone is
slow. A replica is also sick if its link breaks three times in quick succession.
`

func page(t *testing.T) string {
	var b strings.Builder
	fmt.Fprintf(&b, pageIntro, excuseFactor, strings.TrimSuffix(lately.String(), "0s"),
		stallLimit, 2*hungLimit, stallMax, runLimit, 2*runLimit, costMax,
		recent, costLimit, 2*costLimit, costMax, starvedLimit, reliefAfter, starvedMax, lagFloor)
	for _, part := range []struct {
		name  string
		rules table
	}{{"role", roleTable}, {"member", memberTable}} {
		names := stateNames[part.name]
		fmt.Fprintf(&b, "\n## The states of a %s\n\n| State | Meaning |\n|---|---|\n", part.name)
		for i, meaning := range meanings(t, part.name+".go") {
			fmt.Fprintf(&b, "| %s | %s |\n", names[1<<i], meaning)
		}
		b.WriteString("\n| From | If | To |\n|---|---|---|\n")
		for _, r := range part.rules {
			var from []string
			for i := range len(names) {
				if r.from&(1<<i) != 0 {
					from = append(from, names[1<<i])
				}
			}
			fmt.Fprintf(&b, "| %s | %s | %s |\n", strings.Join(from, ", "), r.text, names[r.to])
		}
	}
	return b.String()
}

// meanings returns the comments of the states, which are the first constants of a file.
func meanings(t *testing.T, file string) (all []string) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, spec := range f.Decls[1].(*ast.GenDecl).Specs {
		if comment := spec.(*ast.ValueSpec).Comment; comment != nil {
			all = append(all, strings.TrimSpace(comment.Text()))
		}
	}
	return all
}

func TestPageIsCurrent(t *testing.T) {
	const file = "../../docs/internals/health.md"
	if *update {
		if err := os.WriteFile(file, []byte(page(t)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != page(t) {
		t.Errorf("the page differs from the tables (%v): run go generate ./internal/health", err)
	}
}
