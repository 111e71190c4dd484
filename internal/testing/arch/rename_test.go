package arch

import (
	"go/ast"
	"testing"
)

// Syncing and the retries that Windows needs are easy to forget, so one package renames files.
func TestOnlyAtomicfileRenames(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.pkg == "internal/storage/atomicfile" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Rename" {
				if x, ok := sel.X.(*ast.Ident); ok && x.Name == "os" {
					t.Errorf("%s: use internal/storage/atomicfile instead of os.Rename", s.set.Position(n.Pos()))
				}
			}
			return true
		})
	}
}
