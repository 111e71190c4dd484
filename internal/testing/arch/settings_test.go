package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"testing"
)

const trainingSetting = `(optimizer|schedule|groups|global_batch|lanes|epochs|steps|precision|calibrate|gradients|local_steps|early_stop|loss)(\.[\w.%]+)?`

// A default that is written anywhere else looks like the user's choice, and has no version.
func TestOnlyTheResolverChoosesTrainingSettings(t *testing.T) {
	free := regexp.MustCompile(`^(internal/(jobs/resolve|task|bench|gen|testing)|bench|examples)/`)
	unused := map[string]string{
		"internal/cli/modelcmd/precision.go":  "the precision of predictions",
		"internal/workflow/tuning/tuning.go":  "the user's flag --lr",
		"internal/cli/modelcmd/import_use.go": "placeholders in a job that only predicts",
		"pkg/model/precision.go":              "reads the precision of a stored model",
		"pkg/model/file.go":                   "placeholders in a job that only predicts",
		"pkg/model/pretrained.go":             "the precision of predictions",
		"internal/jobs/prepare/published.go":  "a placeholder in a job that only predicts",
	}
	exceptions := maps.Clone(unused)

	for _, s := range sources(t) {
		if s.test || s.generated || free.MatchString(s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if writesSetting(n) {
				delete(unused, s.name)
				if exceptions[s.name] == "" {
					t.Errorf("%s: choose settings in a stage of internal/jobs/resolve, or in a hook of a task", s.set.Position(n.Pos()))
				}
			}
			return true
		})
	}
	for name := range unused {
		t.Errorf("%s no longer needs its exception", name)
	}
}

var (
	settingPath = regexp.MustCompile(`^"` + trainingSetting + `"$`)
	settingText = regexp.MustCompile(`^.` + trainingSetting + `=|\\n` + trainingSetting + `: `)
)

// writesSetting recognizes a draft, and a setting of training as a job.Setting, an override or a line of YAML.
func writesSetting(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return n.Sel.Name == "Draft" && types.ExprString(n.X) == "draft"
	case *ast.BasicLit:
		return n.Kind == token.STRING && settingText.MatchString(n.Value)
	case *ast.CompositeLit:
		fields := map[string]string{}
		for _, e := range n.Elts {
			if field, ok := e.(*ast.KeyValueExpr); ok {
				fields[types.ExprString(field.Key)] = types.ExprString(field.Value)
			}
		}
		return fields["Value"] != "" && settingPath.MatchString(fields["Path"])
	}
	return false
}
