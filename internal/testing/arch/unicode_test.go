package arch

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// anyUnicode lists the packages that may use the Unicode tables of the toolchain. The text that they classify
// reaches no record, fit, token, resolved job or prediction.
var anyUnicode = []string{
	"bench", "examples", "internal/bench", "internal/gen", "internal/testing",
	"internal/cli", "internal/userio/config", "internal/history/provenance", "internal/workflow/tuning", "internal/base/remedy", "internal/base/suggest",
	"internal/storage", "internal/tracking", "internal/transport", "internal/web", "pkg/coordinator",
	"internal/base/unicode15", "internal/format/selftest", // these pin and check the tables
}

var (
	// unicodeDependent matches the names whose results follow the toolchain, except those in unicodeStable.
	unicodeDependent = regexp.MustCompile(`^(unicode\.|(strings|bytes)\.(ToLower|ToUpper|ToTitle|Title|EqualFold)|strconv\.Is(Print|Graphic)|regexp\.(Compile|Match))`)
	unicodeStable    = regexp.MustCompile(`^unicode\.(Is|In|IsSpace|IsControl|RangeTable|MaxASCII|MaxLatin1|MaxRune|ReplacementChar)$`)

	unicodeClass   = regexp.MustCompile(`\\[pP]`)
	foldsNonLatin1 = regexp.MustCompile(`\(\?[a-zU]*i.*[^\x00-\xff\P{LC}]`)
)

func TestTextIsReadByUnicode15(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || within(s.pkg, anyUnicode) {
			continue
		}
		for _, path := range s.imports() {
			if sub, ok := strings.CutPrefix(path, "golang.org/x/text/"); ok && !within(sub, []string{"encoding", "transform"}) {
				t.Errorf("%s: the tables of %s depend on the version of Go; use internal/base/unicode15", s.name, path)
			}
		}

		ast.Inspect(s.file, func(n ast.Node) bool {
			if what := toolchainUnicode(n); what != "" {
				t.Errorf("%s: %s depends on the version of Go; use internal/base/unicode15", s.set.Position(n.Pos()), what)
			}
			return true
		})
	}
}

// toolchainUnicode says how a node uses the Unicode tables of the toolchain, or returns "".
func toolchainUnicode(n ast.Node) string {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		if name := qualifiedName(n); unicodeDependent.MatchString(name) && !unicodeStable.MatchString(name) {
			return name
		}
	case *ast.CallExpr:
		if qualifiedName(n.Fun) == "regexp.MustCompile" && slices.ContainsFunc(n.Args, hasUnicodeClass) {
			return `a class with \p`
		}
	case *ast.BasicLit:
		if foldsNonLatin1.MatchString(n.Value) {
			return "(?i) beyond Latin-1"
		}
	}
	return ""
}

func hasUnicodeClass(pattern ast.Expr) bool {
	for n := range ast.Preorder(pattern) {
		if literal, ok := n.(*ast.BasicLit); ok && unicodeClass.MatchString(literal.Value) {
			return true
		}
	}
	return false
}

// qualifiedName returns "package.Name" for an expression of that form, or "".
func qualifiedName(e ast.Expr) string {
	if sel, ok := e.(*ast.SelectorExpr); ok {
		if x, ok := sel.X.(*ast.Ident); ok {
			return x.Name + "." + sel.Sel.Name
		}
	}
	return ""
}
