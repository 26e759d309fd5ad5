//go:build heavy

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// lintScenarios is the number of scenarios that this project claims to handle, from 01 on. Each is
// a story that some replicated store has got wrong. It has a test with its number, as ScenarioNN
// with two digits, in the name of the test or of a subtest. Whoever adds a scenario raises this
// number.
const lintScenarios = 66

// Every scenario has a test. The names of subtests are strings, and those of shared suites are in
// files that are not tests themselves, so all files are searched. Comments do not count.
func TestScenariosAreCovered(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	number := regexp.MustCompile(`Scenario(\d\d)(?:\D|$)`)
	covered := map[int][]string{}
	add := func(path, name string) {
		for _, m := range number.FindAllStringSubmatch(name, -1) {
			n, _ := strconv.Atoi(m[1])
			covered[n] = append(covered[n], path)
		}
	}
	lintFiles(t, ".go", func(path, text string) {
		if !strings.Contains(text, "Scenario") {
			return
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil && strings.HasPrefix(n.Name.Name, "Test") && strings.HasSuffix(path, "_test.go") {
					add(path, n.Name.Name)
				}
			case *ast.BasicLit:
				if n.Kind == token.STRING {
					add(path, n.Value)
				}
			}
			return true
		})
	})
	for n := 1; n <= lintScenarios; n++ {
		if len(covered[n]) == 0 {
			t.Errorf("no test bears the name of scenario %02d", n)
		}
	}
}
