package e2e

import (
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestRecipesOfTheDocument trains the manual's complete jobs with layers for three steps, on random data of the right
// form, in exact and in fast arithmetic.
func TestRecipesOfTheDocument(t *testing.T) {
	tier.From(t, tier.CI)
	const examples = "docs/reference/job/example-jobs.md"
	text := readFile(t, "../../../"+examples)
	_, forecaster, _ := strings.Cut(readFile(t, "../../../docs/reference/tasks.md"), "\n### A forecaster with your own layers\n")
	forecaster, _, _ = strings.Cut(forecaster, "\n##")

	var blocks [][]string
	for i, page := range []string{text, readFile(t, "../../../docs/train/tables.md"), readFile(t, "../../../docs/reference/data.md"), forecaster} {
		jobs := regexp.MustCompile("(?s)```yaml\n(name:.*?)```").FindAllStringSubmatch(page, -1)
		if len(jobs) == 0 {
			t.Errorf("page %d of the list has no job", i+1)
		}
		blocks = append(blocks, jobs...)
	}

	recipes := map[string]bool{}
	for _, block := range blocks {
		for _, arithmetic := range []string{"exact", "fast"} {
			spec, err := job.Decode("job.yaml", []byte(block[1]), []string{"arithmetic=" + arithmetic, "lanes=2", "global_batch=6"})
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
			t.Errorf("recipe %s is not in %s", e.Name, examples)
		}
	}
	// Every task of the table has a section with a job.
	for _, link := range regexp.MustCompile(`\n\| \[.*?\]\(#(.*?)\)`).FindAllStringSubmatch(text, -1) {
		if !sectionHasJob(text, link[1]) {
			t.Errorf("%s links to #%s, but has no such section with a job", examples, link[1])
		}
	}
}

// sectionHasJob reports whether the section with this anchor contains a job.
func sectionHasJob(text, anchor string) bool {
	for _, section := range strings.Split(text, "\n## ")[1:] {
		title, body, _ := strings.Cut(section, "\n")
		if strings.ReplaceAll(strings.ToLower(title), " ", "-") == anchor {
			return strings.Contains(body, "```yaml\nname:")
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
	initial, report, err := weights.Initial(&job.Spec{Start: spec.Start}, root, plan, manifest)
	if err == nil && report != nil {
		plan, err = plan.StartFrom(initial)
	}
	if err != nil {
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
