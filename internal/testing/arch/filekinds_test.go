package arch

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
)

// namesOtherFiles lists what uses such extensions for files that are not data: outputs, caches and vocabularies.
var namesOtherFiles = []string{
	"bench", "examples", "internal/bench", "internal/gen", "internal/testing", "internal/base/filekind",
	"internal/cli/modelcmd/predict.go", "internal/cli/modelcmd/sample.go", "internal/storage/hub/cache.go", "internal/jobinput/weights/vocabulary.go",
}

// A second list of extensions drifts from the first. Messages and the names of particular files may have one.
func TestOnlyFilekindKnowsExtensions(t *testing.T) {
	data := ^(filekind.Document | filekind.Model | filekind.Job)
	names := strings.NewReplacer(" .", "|", ".", `\\?\.`, "*", `\w*`).Replace(strings.Join(data.Extensions(), " ")[1:])
	inPattern := `\\\.(\(\??:?([\w?]+\|)*)?(` + names + `)\b`
	literal := regexp.MustCompile(`^(\*?\.(` + names + `) ?)+$|` + inPattern)
	for text, want := range map[string]bool{".pq": true, "*.csv": true, ".jpg .png": true, `(?i)\.(x|tar)$`: true, "train.csv": false, "name it .csv": false} {
		if literal.MatchString(text) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}

	for _, s := range sources(t) {
		if s.test || s.generated || within(s.name, namesOtherFiles) {
			continue
		}
		for n := range ast.Preorder(s.file) {
			if e, ok := n.(ast.Expr); ok {
				if text, _ := stringOf(e); literal.MatchString(text) {
					t.Errorf("%s: ask internal/base/filekind instead of testing for %q", s.set.Position(n.Pos()), text)
				}
			}
		}
	}

	inScript := regexp.MustCompile(inPattern + `|ends[wW]ith\(\(?["']\.(` + names + `)["']`)
	scripts, _ := filepath.Glob("../../*/*/static/*.js") // the patterns are well formed
	modules, _ := filepath.Glob("../../../python/src/lockstep/*.py")
	for _, name := range slices.Concat(scripts, modules) {
		if text, err := os.ReadFile(name); err != nil || inScript.Match(text) && !strings.Contains(string(text), "DO NOT EDIT") {
			t.Errorf("%s: %q belongs in internal/gen/kindgen (%v)", name, inScript.Find(text), err)
		}
	}
}
