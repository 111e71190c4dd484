package resume

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// tenSteps is a job with epochs of ten steps.
const tenSteps = `name: toy
data: {format: csv, train: rows.csv, validation: rows.csv, target: y}
model: [{dense: 3}, relu, {dense: 1}]
loss: mse
optimizer: adam
epochs: 6
global_batch: 4
lanes: 2
`

func successor(t *testing.T, root, settings string) *Successor {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(tenSteps), slices.DeleteFunc(strings.Split(settings, "; "), func(s string) bool { return s == "" }))
	must(t, err)
	return &Successor{Job: Job{Source: "job.yaml", Spec: string(spec.Canonical())}, Spec: spec, Written: spec, Root: root}
}

func TestChangedJobs(t *testing.T) {
	root, rows := t.TempDir(), "a,y\n"
	for i := range 40 {
		rows += fmt.Sprintf("%d,%d\n", i, i%7)
	}
	must(t, os.WriteFile(filepath.Join(root, "rows.csv"), []byte(rows), 0o644))
	const norm = "model=[{dense: 3}, batch_norm, {dense: 1}]"
	for _, c := range []struct {
		both, change string
		epoch, step  int
		refusal      string
	}{
		{"", "epochs=9", 3, 2, ""},
		{"", "epochs=4", 3, 2, ""},
		{"", "epochs=3", 3, 0, ""},
		{"", "epochs=3", 3, 2, "has done 32 steps"},
		{"", "steps=32", 3, 2, ""},
		{"", "epochs=9", 6, 0, "all of its epochs"},
		{"", "name=other; priority=3; workers={min: 2, verify: 1, records: 2}; checkpoint={every: 5, keep: 1}", 6, 0, ""},
		{norm, "workers.records=2", 3, 2, "batch_norm"},
		{"", "seed=1", 3, 2, "value of seed"},
		{"", "model[1]=tanh", 3, 2, "value of model"},
		{"", "optimizer.adam.lr=0.1", 3, 2, "value of optimizer"},
		{"optimizer.adam.ema=0.9; schedule={step: 2}", "epochs=9", 3, 2, ""},
		{"", "schedule={step: 4}", 4, 0, ""},
		{"", "schedule={step: 4}", 4, 1, "step 41 would now have a different learning rate"},
		{"schedule=cosine", "epochs=9", 3, 2, "step 2 would now have a different learning rate"},
		{"schedule={cosine: {warmup: 40}}", "epochs=9", 3, 2, ""},
		{"schedule={constant: {warmup: 40, max_warmup: 0.5}}", "epochs=9", 3, 2, "step 1 would now have a different"},
		{"groups=[{match: [.*bias], schedule: cosine}]", "epochs=9", 3, 2, "parameter group"},
		{"schedule=plateau", "epochs=9", 3, 2, ""},
		{"schedule=plateau", "schedule.plateau.gamma=0.5", 3, 2, "plateau"},
		{"early_stop={restore_best: true}", "epochs=9; early_stop.patience=99", 3, 2, ""},
		{"early_stop={restore_best: true}", "early_stop.patience=1", 3, 2, "lower patience"},
		{"early_stop={patience: 3}", "early_stop.min_delta=0.1", 3, 2, "early_stop.min_delta"},
		{"", "early_stop={patience: 3}", 3, 2, "value of early_stop"},
		{"local_steps={steps: 4}; steps=35", "steps=50", 3, 4, ""},
		{"local_steps={steps: 4}; steps=35", "steps=50", 3, 5, "(local_steps)"},
		{"data.refit=true; data.validation={fraction: 0.2}", "epochs=9", 3, 2, ""},
		{"data.refit=true; data.validation={fraction: 0.2}", "epochs=3", 3, 0, "has done"},
		{"data.refit=true; data.validation={fraction: 0.2}", "epochs=9", 5, 9, "all of its epochs"},
	} {
		s, said := newStore(t)
		k, err := s.Create("toy", successor(t, root, c.both).Job)
		must(t, err)
		_, err = checkpoint.Save(filepath.Join(k.Workers(), "w1"), "toy-1.abc", &checkpoint.State{Cursor: checkpoint.Cursor{Epoch: c.epoch, Step: c.step}})
		must(t, err)
		must(t, k.Close())
		next := successor(t, root, c.both+"; "+c.change)
		got, err := s.Continue(t.Context(), next)
		if must(t, err); got != nil {
			must(t, got.Release())
		} else {
			s.MentionChanged(next, func(file string) string { return "train " + file })
		}
		if (got == nil) != (c.refusal != "") || !strings.Contains(said.String(), c.refusal) || got == nil && !k.has(jobFile) {
			t.Errorf("%s, then %s at epoch %d step %d: said %q, want the refusal %q", c.both, c.change, c.epoch, c.step, said, c.refusal)
		}
	}
}

func TestMentionedJobIsResolved(t *testing.T) {
	k := Training{Record: Record{Job: Job{Spec: "name: a\n"}, Resolved: []string{"name: a\n# lockstep: resolved with defaults 3\n"}}}
	if got := string(k.jobText()); got != "version: \"0.8\"\nresolved: true\nname: a\n" {
		t.Errorf("the job file is %q", got)
	}
}
