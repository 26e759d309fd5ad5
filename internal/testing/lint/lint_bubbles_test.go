package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testsize"
)

// A bubble without the guard of internal/testing/synctest can crash the race detector.
func TestLintBubblesAreGuarded(t *testing.T) {
	testsize.Slow(t)
	t.Chdir(moduleRoot)
	lintFiles(t, ".go", func(name, text string) {
		if strings.HasPrefix(name, "internal/testing/synctest/") {
			return
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
		must(t, err)
		for _, spec := range f.Imports {
			if spec.Path.Value == `"testing/synctest"` && (spec.Name != nil || lintBeginsBubble(f)) {
				t.Errorf("%s: import %s/internal/testing/synctest instead, or call kvtest.Bubble",
					fset.Position(spec.Pos()), lintModule)
			}
		}
	})
}

// lintBeginsBubble reports whether a file uses synctest.Test.
func lintBeginsBubble(f *ast.File) bool {
	for n := range ast.Preorder(f) {
		if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Test" {
			if id, ok := sel.X.(*ast.Ident); ok && id.Name == "synctest" {
				return true
			}
		}
	}
	return false
}
