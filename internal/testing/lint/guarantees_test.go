//go:build heavy

package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// testsOf returns the names of all tests in the module's files.
func testsOf(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	lintFiles(t, "_test.go", func(path, text string) {
		f, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
			return
		}
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") {
				names[fn.Name.Name] = true
			}
		}
	})
	return names
}

var testName = regexp.MustCompile("`(Test[^`/]*)")

// missingTests returns the names of tests on a page that no test has.
func missingTests(page string, tests map[string]bool) (missing []string) {
	for _, m := range testName.FindAllStringSubmatch(page, -1) {
		if !tests[m[1]] {
			missing = append(missing, m[1])
		}
	}
	return missing
}

// sections returns the text under each heading of the second level, by its title.
func sections(t *testing.T, page string) map[string]string {
	t.Helper()
	b, err := os.ReadFile(page)
	must(t, err)
	bodies := map[string]string{}
	for _, section := range strings.Split(string(b), "\n## ")[1:] {
		title, body, _ := strings.Cut(section, "\n")
		bodies[title] = body
	}
	return bodies
}

// Each guarantee says what it promises and what it assumes. Under the same heading, the page on the
// protocol says how it is kept, and which tests check it. Every test that the manual names exists.
func TestGuaranteesNameTests(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	tests := testsOf(t)
	missing := missingTests("`TestSeeds`, `TestThatNobodyWrote`.", tests)
	if len(missing) != 1 || missing[0] != "TestThatNobodyWrote" {
		t.Fatalf("of one test that is there and one that is not, %q are missing", missing)
	}
	for _, page := range manual(t) {
		b, err := os.ReadFile(page)
		must(t, err)
		for _, name := range missingTests(string(b), tests) {
			t.Errorf("%s names %s, which no file holds", page, name)
		}
	}

	const promises, mechanisms = "docs/promises.md", "docs/internals/protocol.md"
	promised, kept := sections(t, promises), sections(t, mechanisms)
	delete(promised, "What is assumed")
	delete(promised, "Limits")
	if len(promised) != len(kept) || len(kept) == 0 {
		t.Errorf("%s has %d promises, and %s %d", promises, len(promised), mechanisms, len(kept))
	}
	has := func(page, title, body string, parts ...string) {
		for _, part := range parts {
			var ok bool
			if _, body, ok = strings.Cut(body, "\n"+part); !ok {
				t.Errorf("%s: %q has no %q in its place", page, title, part)
				return
			}
		}
	}
	for title, body := range promised {
		has(promises, title, body, "**Promised.**", "**Assumes.**")
		has(mechanisms, title, kept[title], "**Mechanism.**", "**Tests.** `Test")
	}
}

// Tests and planted defects cite numbers of rules and scenarios. A page has a line for each number.
func TestDocumentsExplainNumbers(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	const defects, rules = "internal/testing/sim/testdata/defects", "docs/internals/protocol.md"
	const scenarios = "internal/testing/scenario/doc.go"
	listed, err := os.ReadFile(scenarios)
	must(t, err)
	for n := 1; n <= lintScenarios; n++ {
		if !strings.Contains(string(listed), fmt.Sprintf("\n//   - %02d: ", n)) {
			t.Errorf("%s has no item for scenario %02d", scenarios, n)
		}
	}
	page, err := os.ReadFile(rules)
	must(t, err)
	files, err := filepath.Glob(filepath.Join(defects, "*.txt"))
	must(t, err)
	if len(files) == 0 {
		t.Errorf("no defects in %s", defects)
	}
	header := regexp.MustCompile(`(?m)^rule: (\S+) [\s\S]*?^seeds: (\d+)$`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		m := header.FindStringSubmatch(string(text))
		if m == nil {
			t.Errorf("%s names no rule, or no seeds after it", file)
			continue
		}
		if !strings.Contains(string(page), "\n- **"+m[1]+"** ") {
			t.Errorf("%s does not explain rule %s", rules, m[1])
		}
	}
}
