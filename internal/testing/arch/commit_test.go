package arch

import (
	"go/ast"
	"strings"
	"testing"
)

// A second training loop is likely to forget repeated steps or local steps. Outside the engine, only
// trainers have a method Commit without arguments, and outside the datasets a method Settle.
func TestOnlyTheLoopCommits(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.pkg == "internal/trainer/trainloop" || strings.HasPrefix(s.pkg, "pkg/nn") || s.pkg == "examples/data-parallel" { // which shows users a loop of their own
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && len(call.Args) == 0 {
				if sel, ok := call.Fun.(*ast.SelectorExpr); ok && (sel.Sel.Name == "Commit" || sel.Sel.Name == "Settle" && !strings.HasPrefix(s.pkg, "internal/data/dataset")) {
					t.Errorf("%s: train with internal/trainer/trainloop instead of calling Commit or Settle", s.set.Position(n.Pos()))
				}
			}
			return true
		})
	}
}
