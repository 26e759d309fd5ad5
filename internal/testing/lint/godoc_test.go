//go:build heavy

package lint

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// godocOf returns the comment of each exported variable and type of the package in a directory, and
// of each exported field as Type.Field. Godoc shows a name without a comment, so that has an entry
// too.
func godocOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(moduleRoot, dir, "*.go"))
	must(t, err)
	comments := map[string]string{}
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		const mode = parser.ParseComments | parser.SkipObjectResolution
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, mode)
		must(t, err)
		for _, d := range file.Decls {
			if group, ok := d.(*ast.GenDecl); ok {
				noteComments(comments, group)
			}
		}
	}
	return comments
}

func noteComments(comments map[string]string, group *ast.GenDecl) {
	note := func(prefix string, comment *ast.CommentGroup, names ...*ast.Ident) {
		for _, name := range names {
			if name.IsExported() {
				comments[prefix+name.Name] = strings.Join(strings.Fields(comment.Text()), " ")
			}
		}
	}
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.ValueSpec:
			note("", cmp.Or(spec.Doc, spec.Comment, group.Doc), spec.Names...)
		case *ast.TypeSpec:
			note("", cmp.Or(spec.Doc, group.Doc), spec.Name)
			if fields, ok := spec.Type.(*ast.StructType); ok {
				for _, f := range fields.Fields.List {
					note(spec.Name.Name+".", cmp.Or(f.Doc, f.Comment), f.Names...)
				}
			}
		}
	}
}

// Godoc is the only list of errors, so it explains each exported one by name.
func TestGodocExplainsEveryError(t *testing.T) {
	isError := regexp.MustCompile(`^(Err\w*|\w+Error)$`)
	found := 0
	for _, dir := range []string{".", "checkpoint", "kvtable", "kvqueue", "kvlock", "kvcache",
		"kvhost", "kvarchive", "cluster", "cluster/consensus", "transport"} {
		for name, comment := range godocOf(t, dir) {
			if !isError.MatchString(name) {
				continue
			}
			found++
			if !strings.Contains(comment, name) {
				t.Errorf("%s: no comment explains %s", dir, name)
			}
		}
	}
	if found < 40 {
		t.Errorf("only %d errors were looked at, want at least 40", found)
	}
}

// Godoc is the only list of options, so it explains each one. The options of a node state
// their defaults.
func TestGodocExplainsEveryOption(t *testing.T) {
	defaults := 0
	for dir, types := range map[string][]string{
		".": {"Options"}, "kvhost": {"Options"}, "kvarchive": {"Options"}, "cluster": {"Options"},
		"cluster/consensus": {"Options", "Timing"}, "transport": {"TCPOptions", "TLSFiles"},
	} {
		comments := godocOf(t, dir)
		for _, typ := range types {
			if comments[typ] == "" {
				t.Errorf("%s: no comment explains the type %s", dir, typ)
			}
		}
		for name, comment := range comments {
			typ, _, isField := strings.Cut(name, ".")
			if !isField || !slices.Contains(types, typ) {
				continue
			}
			if comment == "" {
				t.Errorf("%s: no comment explains %s", dir, name)
			}
			if dir == "." && strings.Contains(strings.ToLower(comment), "default") {
				defaults++
			}
		}
	}
	if defaults < 8 {
		t.Errorf("only %d fields of kv.Options state a default, want at least 8", defaults)
	}
}
