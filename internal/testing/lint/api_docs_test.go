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
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testsize"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/transport"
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
// are the programs in examples/, the procedures of docs/tasks/operations.md, and the program that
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
	testsize.Slow(t)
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

// rows returns the table cells of a page, row by row, without the rulers.
func rows(t *testing.T, page string) (out [][]string) {
	t.Helper()
	b, err := os.ReadFile(page)
	must(t, err)
	for line := range strings.Lines(string(b)) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "|") || strings.HasPrefix(line, "|---") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		out = append(out, cells)
	}
	return out
}

// docNames calls f for each error that the package in a directory exports: variables whose names
// begin with Err, and types whose names end in Error.
func docNames(t *testing.T, dir string, f func(name string)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must(t, err)
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		must(t, err)
		for _, d := range file.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range g.Specs {
				switch spec := spec.(type) {
				case *ast.ValueSpec:
					for _, n := range spec.Names {
						if n.IsExported() && strings.HasPrefix(n.Name, "Err") {
							f(n.Name)
						}
					}
				case *ast.TypeSpec:
					if spec.Name.IsExported() && strings.HasSuffix(spec.Name.Name, "Error") {
						f(spec.Name.Name)
					}
				}
			}
		}
	}
}

// handBuilt is the page with the options and errors that only clusters without kvhost need.
const handBuilt = "docs/tasks/without-kvhost.md"

// docs/reference/errors.md lists every exported error, so that a user who gets one finds it. Each
// sentinel error of kv is the first cell of a row of its own. Errors of other packages have their
// full names, and error types have theirs. Those of the coordinator and the transport may stand on
// the page of hand-built clusters instead.
func TestDocumentsNameEveryError(t *testing.T) {
	testsize.Slow(t)
	t.Chdir(moduleRoot)
	const page = "docs/reference/errors.md"
	b, err := os.ReadFile(page)
	must(t, err)
	first := map[string]bool{}
	for _, cells := range rows(t, page) {
		if len(cells) >= 3 {
			first[cells[0]] = true
		}
	}
	found := 0
	docNames(t, ".", func(name string) {
		found++
		if strings.HasPrefix(name, "Err") && !first["`"+name+"`"] {
			t.Errorf("%s has no row for %s", page, name)
		} else if !strings.HasPrefix(name, "Err") && !strings.Contains(string(b), "`*"+name+"`") {
			t.Errorf("%s does not mention %s", page, name)
		}
	})
	if found < 20 {
		t.Errorf("only %d errors were looked for, want at least 20", found)
	}
	mentions := func(pages, text string, dirs ...string) {
		for _, dir := range dirs {
			docNames(t, dir, func(name string) {
				full := filepath.Base(dir) + "." + name
				if !strings.Contains(text, "`"+full+"`") && !strings.Contains(text, "`*"+full+"`") {
					t.Errorf("%s is not mentioned in %s", full, pages)
				}
			})
		}
	}
	mentions(page, string(b), "checkpoint", "kvtable", "kvqueue", "kvlock", "kvcache", "kvhost",
		"kvarchive")
	more, err := os.ReadFile(handBuilt)
	must(t, err)
	mentions(page+" or "+handBuilt, string(b)+string(more), "cluster", "cluster/consensus",
		"transport")
}

// Every option has a row in docs/reference/options.md, or on the page of hand-built clusters. The
// options of a node have the right defaults there.
func TestDocumentsNameEveryOption(t *testing.T) {
	testsize.Slow(t)
	t.Chdir(moduleRoot)
	const page = "docs/reference/options.md"
	fields := map[string]map[string][]string{} // by the heading of the first column, then by field
	for _, page := range []string{page, handBuilt} {
		var table map[string][]string
		for _, cells := range rows(t, page) {
			if name, ok := strings.CutPrefix(cells[0], "Field of "); ok {
				table = map[string][]string{}
				fields[strings.Trim(name, "`")] = table
			} else if table != nil {
				for name := range strings.SplitSeq(cells[0], ", ") {
					table[strings.Trim(name, "`")] = cells
				}
			}
		}
	}
	for name, o := range map[string]any{
		"kv.Options": kv.Options{}, "kvhost.Options": kvhost.Options{},
		"cluster.Options": cluster.Options{}, "consensus.Options": consensus.Options{},
		"consensus.Timing": consensus.Timing{}, "transport.TCPOptions": transport.TCPOptions{},
		"transport.TLSFiles": transport.TLSFiles{},
	} {
		for f := range reflect.TypeOf(o).Fields() {
			if f.IsExported() && fields[name][f.Name] == nil {
				t.Errorf("neither %s nor %s has a row for %s.%s", page, handBuilt, name, f.Name)
			}
		}
	}
	for name, def := range defaults(t) {
		if row := fields["kv.Options"][name]; len(row) > 1 && row[1] != def && row[1] != "`"+def+"`" {
			t.Errorf("%s: the default of %s is %q on the page, and %q in options.go", page, name, row[1], def)
		}
	}
}

// defaults returns the defaults of the fields of kv.Options, as far as their comments name them.
func defaults(t *testing.T) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "options.go", nil, parser.ParseComments|parser.SkipObjectResolution)
	must(t, err)
	named, out := regexp.MustCompile(`Defaults? ([^.:]+)[.:]`), map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		f, ok := n.(*ast.Field)
		if !ok || f.Doc == nil {
			return true
		}
		if m := named.FindStringSubmatch(strings.Join(strings.Fields(f.Doc.Text()), " ")); m != nil {
			each := strings.Split(m[1], " and ")
			for i, name := range f.Names {
				out[name.Name] = each[min(i, len(each)-1)]
			}
		}
		return true
	})
	if len(out) < 8 {
		t.Errorf("only %d defaults were found in the comments of options.go, want at least 8", len(out))
	}
	return out
}

// docs/tasks/troubleshooting.md quotes messages word for word as the program prints them, because
// people search for them.
func TestDocumentsQuoteTheProgram(t *testing.T) {
	testsize.Slow(t)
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
