//go:build heavy

package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// An outer variable keeps what a lost run has seen, and users copy the examples. The manual's
// snippets stand in these files too.
func TestLintExamplesReturnTheResultsOfTransactions(t *testing.T) {
	testkit.Slow(t)
	t.Chdir(moduleRoot)
	lintFiles(t, ".go", func(name, text string) {
		isProgram := strings.HasPrefix(name, "examples/") && !strings.HasSuffix(name, "_test.go")
		if !isProgram && !strings.HasPrefix(path.Base(name), "example") {
			return
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, text, parser.SkipObjectResolution)
		must(t, err)
		for n := range ast.Preorder(file) {
			f, isFunc := n.(*ast.FuncLit)
			if !isFunc || f.Type.Params.NumFields() == 0 ||
				types.ExprString(f.Type.Params.List[0].Type) != "*kv.Tx" {
				continue
			}
			for _, id := range outerAssignments(f) {
				t.Errorf("%s: a transaction assigns to the outer variable %s; use kv.TransactValue",
					fset.Position(id.Pos()), id.Name)
			}
		}
	})
}

// outerAssignments returns the variables that a function assigns to, and has not declared before.
func outerAssignments(f *ast.FuncLit) (outer []*ast.Ident) {
	own := map[string]bool{"_": true}
	note := func(declares bool, targets ...ast.Expr) {
		for _, target := range targets {
			id := firstName(target)
			switch {
			case id == nil:
			case declares:
				own[id.Name] = true
			case !own[id.Name]:
				outer = append(outer, id)
			}
		}
	}
	for n := range ast.Preorder(f) {
		var declared []*ast.Ident
		switch n := n.(type) {
		case *ast.Field:
			declared = n.Names
		case *ast.ValueSpec:
			declared = n.Names
		case *ast.RangeStmt:
			note(n.Tok == token.DEFINE, n.Key, n.Value)
		case *ast.AssignStmt:
			note(n.Tok == token.DEFINE, n.Lhs...)
		case *ast.IncDecStmt:
			note(false, n.X)
		}
		for _, id := range declared {
			own[id.Name] = true
		}
	}
	return outer
}

// firstName returns the variable with which an expression such as a.b[c] begins, or nil.
func firstName(e ast.Expr) *ast.Ident {
	if e == nil {
		return nil
	}
	for n := range ast.Preorder(e) {
		if id, isName := n.(*ast.Ident); isName {
			return id
		}
	}
	return nil
}
