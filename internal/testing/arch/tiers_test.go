package arch

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A test that waits for a flag, a variable or a program of its own is easily left out of every tier.
func TestOnlyTiersSwitchTestsOff(t *testing.T) {
	started := []string{"TestNode", "TestWritePublishedTokenizers"} // by a test or a script, which passes a flag
	switches := regexp.MustCompile(`^(\*[a-z]\w*|os\.Getenv|os\.LookupEnv|exec\.LookPath|testing\.Short)$`)
	skips := regexp.MustCompile(`^t\.Skip(f|Now)?$`)
	for _, s := range sources(t) {
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Body == nil || !s.test || slices.Contains(started, f.Name.Name) {
				continue
			}
			for i, statement := range f.Body.List {
				if _, ok := statement.(*ast.IfStmt); !ok || !mentions(statement, skips) {
					continue
				}
				before, assigns := f.Body.List[max(i-1, 0)].(*ast.AssignStmt)
				if mentions(statement, switches) || assigns && mentions(before, switches) {
					t.Errorf("%s: use internal/testing/tier instead of this skip", s.set.Position(statement.Pos()))
				}
			}
		}
	}
}

// `make e2e` runs only the tests that mention tier.CI themselves, so it would miss a mention in a helper or a table.
func TestOnlyTestsNameTheTierCI(t *testing.T) {
	ci := regexp.MustCompile(`^tier\.CI$`)
	for _, s := range sources(t) {
		if !slices.Contains(s.imports(), module+"internal/testing/tier") {
			continue
		}
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if isTest := ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test"); !isTest && mentions(decl, ci) {
				t.Errorf("%s: move tier.CI into the tests that use this", s.set.Position(decl.Pos()))
			}
		}
	}
}

// mentions reports whether a node contains a selector or a dereference that matches.
func mentions(node ast.Node, expression *regexp.Regexp) bool {
	for n := range ast.Preorder(node) {
		switch n.(type) {
		case *ast.SelectorExpr, *ast.StarExpr:
			if expression.MatchString(types.ExprString(n.(ast.Expr))) {
				return true
			}
		}
	}
	return false
}
