package e2e

import (
	"math"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// TestRecipesOfTheDocument trains every job with layers in docs/guides/tasks.md, tables.md and forecasting.md
// for three steps, on random data of the right form, in exact and in fast arithmetic.
func TestRecipesOfTheDocument(t *testing.T) {
	tier.From(t, tier.CI)
	text, err := os.ReadFile("../../../docs/guides/tasks.md")
	if err != nil {
		t.Fatal(err)
	}
	tables, err := os.ReadFile("../../../docs/guides/tables.md")
	noError(t, err)
	forecasting, err := os.ReadFile("../../../docs/guides/forecasting.md")
	noError(t, err)
	recipes := map[string]bool{}
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(text)+string(tables)+string(forecasting), -1)
	for _, block := range blocks {
		for _, arithmetic := range []string{"exact", "fast"} {
			spec, err := job.Decode("tasks.md", []byte(block[1]), []string{"arithmetic=" + arithmetic, "lanes=2", "global_batch=6"})
			if err != nil {
				t.Fatalf("%v\n%s", err, block[1])
			}
			if spec.Auto != nil || len(spec.Pretrained) > 0 { // these have no layers yet
				continue
			}
			t.Run(spec.Name+" "+arithmetic, func(t *testing.T) { threeSteps(t, spec) })
			recipes[spec.Net.Recipe.Kind] = true
		}
	}
	for _, e := range nn.Catalogue() {
		if e.Class == "recipe" && e.Name != "supervised" && !recipes[e.Name] {
			t.Errorf("recipe %s is not in docs/guides/tasks.md", e.Name)
		}
	}
	// Every task of the table has a section with a job.
	for _, link := range regexp.MustCompile(`\n\| \[.*?\]\(#(.*?)\)`).FindAllStringSubmatch(string(text), -1) {
		if !sectionHasJob(string(text), link[1]) {
			t.Errorf("docs/guides/tasks.md links to #%s, but has no such section with a job", link[1])
		}
	}
}

// sectionHasJob reports whether the section with this anchor contains a job.
func sectionHasJob(text, anchor string) bool {
	for _, section := range strings.Split(text, "\n## ")[1:] {
		title, body, _ := strings.Cut(section, "\n")
		if strings.ReplaceAll(strings.ToLower(title), " ", "-") == anchor {
			return strings.Contains(body, "```yaml")
		}
	}
	return false
}

// threeSteps trains a job in this process.
func threeSteps(t *testing.T, spec *job.Spec) {
	root := newStandIn(t, spec)
	if spec.Start.Weights != "" {
		startStandIn(t, spec, root)
		spec.Start.Weights = "start.safetensors"
	}
	manifest, _, err := dataset.Build(t.Context(), spec.Data, root)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := spec.CheckInput(dataset.InputOf(manifest), 3)
	if err != nil {
		t.Fatal(err)
	}
	if plan, _, err = weights.Load(&spec.Start, root, plan, manifest); err != nil {
		t.Fatal(err)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	trainer, err := nn.NewTrainer(engine, plan, spec.GlobalBatch, 1)
	if err != nil {
		t.Fatal(err)
	}
	trainer.Init()
	b := firstBatch(t, spec, root, manifest)
	for step := 0; step < 3; {
		b.Step = step
		if err := trainer.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		o, err := trainer.Commit()
		if err != nil {
			t.Fatal(err)
		}
		if math.IsNaN(o.Loss) || math.IsInf(o.Loss, 0) {
			t.Fatalf("step %d: loss %v", step, o.Loss)
		}
		if !o.Repeat {
			step++
		}
	}
}
