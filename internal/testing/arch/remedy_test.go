package arch

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// ownSpelling matches a string literal that recommends a value for a field of the job, its data or its pretrained model.
func ownSpelling() *regexp.Regexp {
	fields := job.Schema()
	for _, e := range dataset.Catalogue() {
		if e.Class == nn.TypeFormat {
			fields = append(fields, e.Fields...)
		}
	}
	names := []string{"format", "mode", "output", "stratify", "fraction"}
	for _, f := range fields {
		names = append(names, f.Name)
	}

	path := `(` + strings.Join(names, "|") + `)(\.[\w%\[\]]+)*`
	return regexp.MustCompile(strings.Join([]string{
		`--set ('?[\w.%]+[=.]|%s|"$)`,
		`\b([Ss]et|[Uu]se|add|give|write|train with|as in|such as) ` + path + `(: [^%]|: %[dsq]|=|\."$)`,
		`(^"|; )` + path + `: \S+ (makes|turns|saves|sends|trains|widens) `,
		`\bset %s: \w`,
		`(;|, or|with) (data|workers|model|columns)(\.[\w%\[\]]+)+(: |=)`,
		`\bset ` + path + ` to (%|"$|\w+[,;"])`,
	}, "|"))
}

func TestOnlyPackageRemedySpellsSettings(t *testing.T) {
	exempt := []string{
		"internal/base/remedy", "internal/testing", "internal/gen",
		"internal/workflow/verify", "internal/history/provenance", // the --set of verify names files, and is only a flag
		"pkg/job/problem.go", "pkg/job/parse.go", "pkg/lockstep/job.go", "pkg/lockstep/errors.go", // they quote an override as the place of an error
		"internal/search/space.go",               // overrides do not reach the section search
		"pkg/model/internal/huggingface/card.go", // exported files do not change
	}
	own := ownSpelling()
	command := regexp.MustCompile(`lockstep [a-z]+ [^;,]*--set`)

	for _, s := range sources(t) {
		if s.test || s.generated || !within(s.pkg, []string{"pkg", "internal"}) || within(s.name, exempt) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok && strings.Contains(text.Value, " ") && own.MatchString(text.Value) && !command.MatchString(text.Value) {
				t.Errorf("%s: write the setting at %q with remedy.Set, so that it can be pasted", s.set.Position(n.Pos()), own.FindString(text.Value))
			}
			return !isHelp(n)
		})
	}
}

// isHelp reports whether a node documents a command, a flag or a field.
func isHelp(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.KeyValueExpr:
		key, ok := n.Key.(*ast.Ident)
		return ok && slices.Contains([]string{"Summary", "Long", "Example"}, key.Name)
	case *ast.ValueSpec:
		return strings.HasSuffix(n.Names[0].Name, "Help")
	case *ast.CallExpr:
		f, ok := n.Fun.(*ast.SelectorExpr)
		return ok && strings.HasSuffix(f.Sel.Name, "Var")
	}
	return false
}

func TestOwnSpellingsAreFound(t *testing.T) {
	own := ownSpelling()
	for _, text := range []string{"set dates: dmy", "set data.columns.%s: ignore", "set columns.", "set data.dates to %s",
		"submit it with workers.verify=1", "--set precision=float32 turns that off", "use mode: full"} {
		if !own.MatchString(`"` + text + `"`) {
			t.Errorf("%q passes", text)
		}
	}
}
