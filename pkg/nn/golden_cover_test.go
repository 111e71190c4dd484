package nn

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// notGolden lists the layers, losses, optimizers and schedules that no golden file
// covers, with the reason.
func notGolden() map[string]string {
	return map[string]string{
		"dropout":         "is random: TestGradients with the same masks, TestDropout for their share",
		"spatial_dropout": "is random, like dropout",
		"gaussian_noise":  "is random, and passes gradients as they are",
		"contrastive":     "reads several inputs: TestContrastiveFollowsPyTorch has its own golden file",
		"pack":            "reads several inputs: TestPackingEqualsMasking",
		"unpack":          "like pack",
		"muon":            "rounds its updates: TestMuonFollowsPyTorch has its own golden file",
		"plateau":         "follows evaluations: TestPlateau",
	}
}

// Every layer, activation, loss, optimizer and schedule of the catalogue needs a golden
// file, and every recipe and all kinds of the first three need a gradient check. A new
// kind fails here until it has them.
func TestEveryKindIsChecked(t *testing.T) {
	golden, differences := goldenKinds(t), gradientKinds()
	for _, e := range Catalogue() {
		name := e.Class + " " + e.Name
		reason, exempt := notGolden()[e.Name]
		switch e.Class {
		case schema.ClassMetric:
			continue
		case schema.ClassRecipe:
		default:
			if golden[name] == exempt {
				t.Errorf("%s: in a golden file: %v; exempt: %v %s", name, golden[name], exempt, reason)
			}
		}
		if e.Class != schema.ClassOptimizer && e.Class != schema.ClassSchedule && !differences[name] {
			t.Errorf("%s: no network of TestGradients has it", name)
		}
	}
}

// goldenKinds returns the entries of the catalogue that the golden files cover.
func goldenKinds(t *testing.T) map[string]bool {
	files, err := filepath.Glob("testdata/golden/*.json")
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var g golden
		if err := json.Unmarshal(text, &g); err != nil {
			t.Fatal(err)
		}
		for _, n := range g.Model {
			kinds[schema.ClassLayer+" "+n[0].(string)], kinds[schema.ClassActivation+" "+n[0].(string)] = true, true
		}
		kinds[schema.ClassLoss+" "+g.Loss[0].(string)] = true
		kinds[schema.ClassOptimizer+" "+g.Optimizer[0].(string)] = true
		kinds[schema.ClassSchedule+" "+g.Schedule[0].(string)] = true
	}
	return kinds
}

// gradientKinds returns the kinds in the networks of TestGradients.
func gradientKinds() map[string]bool {
	kinds := map[string]bool{schema.ClassRecipe + " " + supervisedName: true, schema.ClassLoss + " contrastive": true} // TestContrastiveGradient
	kinds[schema.ClassLayer+" pack"], kinds[schema.ClassLayer+" unpack"] = true, true                                  // TestPackingEqualsMasking
	var walk func(nodes []Node)
	walk = func(nodes []Node) {
		for _, n := range nodes {
			kinds[schema.ClassLayer+" "+n.Kind], kinds[schema.ClassActivation+" "+n.Kind] = true, true
			for _, v := range n.Fields {
				if more, ok := v.([]Node); ok {
					walk(more)
				}
			}
		}
	}
	for _, n := range networks() {
		walk(n.spec.Model)
		walk([]Node{n.spec.Recipe})
		kinds[schema.ClassLoss+" "+n.spec.Loss.Kind] = true
		kinds[schema.ClassRecipe+" "+n.spec.Recipe.Kind] = true
	}
	return kinds
}
