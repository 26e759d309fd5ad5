//go:build heavy

package lint

import (
	"go/ast"
	"go/doc"
	"go/format"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/hessonite/kv/internal/testing/testkit"
)

var (
	goBlocks = regexp.MustCompile("(?s)```go\n(.*?)```")
	links    = regexp.MustCompile(`\]\(([^)#:]*)(#[^)]*)?\)`)
	headings = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// manual returns the pages at the top of the repository and below docs.
func manual(t *testing.T) (pages []string) {
	t.Helper()
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		found, err := filepath.Glob(pattern)
		must(t, err)
		if len(found) == 0 {
			t.Fatalf("no page matches %s", pattern)
		}
		pages = append(pages, found...)
	}
	return pages
}

// anchors returns the names under which the headings of a page can be linked to.
func anchors(t *testing.T, page string) map[string]bool {
	t.Helper()
	b, err := os.ReadFile(page)
	must(t, err)
	names := map[string]bool{}
	for _, m := range headings.FindAllStringSubmatch(string(b), -1) {
		names["#"+strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1])] = true
	}
	return names
}

// withoutCode returns a page without its blocks of code, in which a generic call looks like a link.
func withoutCode(page string) string {
	return regexp.MustCompile("(?s)```.*?```").ReplaceAllString(page, "")
}

// bare returns a text without indentation and empty lines.
func bare(s string) string {
	var b strings.Builder
	for line := range strings.Lines(s) {
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// compiled returns the text of all Examples, and of all other programs that a page may quote. These
// are the programs in examples/, the procedures of hand-built clusters, and the program that
// pkg.go.dev makes of each Example, with imports and a main function.
func compiled(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	for _, pattern := range []string{
		"example*_test.go", "kvtest/example_test.go", "kvhttp/example_test.go", "kvprom/example_test.go", "examples/*/main.go",
		"kvcache/example_test.go", "kvlock/example_test.go", "kvhost/example*_test.go",
		"kvarchive/example_test.go", "kvtable/example*_test.go", "kvqueue/example*_test.go",
		"internal/testing/scenario/operations_steps_test.go",
		"examples/recipes/*/recipe.go", "examples/signup/main_test.go", "trace_test.go",
		"contrib/kvotel/kvotel_test.go",
	} {
		files, err := filepath.Glob(pattern)
		must(t, err)
		for _, path := range files {
			b, err := os.ReadFile(path)
			must(t, err)
			text.WriteString(bare(string(b)))
			for _, e := range examples(t, path) {
				var program strings.Builder
				must(t, format.Node(&program, e.fset, e.Play))
				text.WriteString(bare(program.String()))
			}
		}
	}
	return text.String()
}

// example is one Example, as go/doc reads it.
type example struct {
	*doc.Example
	fset *token.FileSet
}

// examples returns the Examples of a file. Each can be shown as a whole program: all that it uses
// is in that file.
func examples(t *testing.T, path string) (whole []example) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
	must(t, err)
	for _, e := range doc.Examples(file) {
		if e.Play != nil {
			whole = append(whole, example{e, fset})
		} else {
			t.Errorf("%s: Example%s uses something of another file, so pkg.go.dev shows only its body", path, e.Name)
		}
	}
	return whole
}

// unresolved returns the faults that would keep a snippet with imports from compiling where it is
// pasted: an import that is missing or not used, or a name that is declared elsewhere.
func unresolved(t *testing.T, snippet string) (faults []string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "snippet.go", "package p\n"+snippet, parser.SkipObjectResolution)
	must(t, err)
	name := regexp.MustCompile(`^undefined: \w+$|imported and not used`)
	conf := types.Config{Importer: lintNoImports{importer.Default()}, Error: func(err error) {
		if e := err.(types.Error); name.MatchString(e.Msg) {
			faults = append(faults, e.Msg)
		}
	}}
	// Other errors are expected, because the imports are empty.
	_, _ = conf.Check("p", fset, []*ast.File{file}, nil)
	return faults
}

// Every Go snippet in the documentation is compiled: it stands, line by line, in an Example or a
// program. A snippet that begins with imports has all that it needs. Every link within the
// documentation leads to a file, and to a heading.
func TestDocumentsAreCompiled(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	code := compiled(t)
	for _, page := range append(manual(t), "internal/bench/README.md") {
		b, err := os.ReadFile(page)
		must(t, err)
		for _, m := range goBlocks.FindAllStringSubmatch(string(b), -1) {
			body := m[1]
			if imports, rest, ok := strings.Cut(body, "\n)\n"); ok && strings.HasPrefix(imports, "import (") {
				for _, fault := range unresolved(t, body) {
					t.Errorf("%s: %s in\n%s", page, fault, body)
				}
				body = rest
			}
			if !strings.Contains(code, bare(body)) {
				t.Errorf("%s: no Example holds\n%s", page, m[1])
			}
		}
		for _, m := range links.FindAllStringSubmatch(withoutCode(string(b)), -1) {
			to := page
			if m[1] != "" {
				to = filepath.Join(filepath.Dir(page), m[1])
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: a link leads nowhere: %s", page, m[1])
			} else if m[2] != "" && !anchors(t, to)[m[2]] {
				t.Errorf("%s: %s has no heading for %s", page, to, m[2])
			}
		}
	}
}

// docs/tasks/troubleshooting.md quotes messages word for word as the program prints them, because
// people search for them.
func TestDocumentsQuoteTheProgram(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	var source strings.Builder
	for depth := range 6 {
		files, err := filepath.Glob(strings.Repeat("*/", depth) + "*.go")
		must(t, err)
		for _, f := range files {
			if strings.HasSuffix(f, "_test.go") {
				continue
			}
			b, err := os.ReadFile(f)
			must(t, err)
			source.Write(b)
		}
	}
	b, err := os.ReadFile("docs/tasks/troubleshooting.md")
	must(t, err)
	page := strings.Join(strings.Fields(string(b)), " ")
	quotes := regexp.MustCompile(`"([^"]*)"`).FindAllStringSubmatch(page, -1)
	if len(quotes) < 20 {
		t.Errorf("docs/tasks/troubleshooting.md has only %d quotes, want at least 20", len(quotes))
	}
	for _, q := range quotes {
		if !strings.Contains(source.String(), q[1]) {
			t.Errorf("docs/tasks/troubleshooting.md quotes %q, which no source file holds", q[1])
		}
	}
}
