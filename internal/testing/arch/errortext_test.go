package arch

import (
	"go/ast"
	"go/build"
	"path/filepath"
	"regexp"
	"testing"
)

// Windows has other texts for the errors of the system, so tests that are built for it must not expect those of Unix.
func TestNoUnixErrorTexts(t *testing.T) {
	unix := regexp.MustCompile(`no such (file|process)|(is|not) a directory|permission denied|not permitted|file exists|directory not empty|name too long|` +
		`read-only file system|no space left|already in use|connection (refused|reset)|broken pipe|signal: (killed|terminated|interrupt)`)
	// These make an error of the test's own, or report a failure.
	writes := regexp.MustCompile(`^(New|(Error|Fatal|Log|Skip)f?)$`)
	windows := build.Default
	windows.GOOS = "windows"
	windows.BuildTags = []string{"browser"}
	for _, s := range sources(t) {
		if !s.test || s.pkg == "internal/testing/arch" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				f, ok := n.Fun.(*ast.SelectorExpr)
				return !ok || !writes.MatchString(f.Sel.Name)
			case *ast.BasicLit:
				if text := unix.FindString(n.Value); text != "" {
					if built, err := windows.MatchFile(filepath.Join("..", "..", "..", s.pkg), filepath.Base(s.name)); built || err != nil {
						t.Errorf("%s: %q is a text of Unix; use errors.Is, or internal/testing/oserr", s.set.Position(n.Pos()), text)
					}
				}
			}
			return true
		})
	}
}
