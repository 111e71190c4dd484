package prepare_test

import (
	"math"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// weightedJob resolves a job of 24 steps on a table in which the rarer class has the larger total weight.
func weightedJob(t *testing.T, set ...string) (*prepare.Job, error) {
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", "x,kind,size,tags,w\n"+strings.Repeat("1,ill,10,a,1\n", 90)+strings.Repeat("2,well,20,b,12\n", 30))
	const text = "name: j\ndata: {format: csv, train: t.csv, test: t.csv, target: kind, weight: w, columns: {kind: category, tags: list}}\n" +
		"model: [dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 6\nglobal_batch: 30\nlanes: 1\n"
	spec, err := job.Decode("job.yaml", []byte(text), set)
	if err != nil {
		t.Fatal(err)
	}
	return prepare.Resolve(t.Context(), spec, root)
}

func mustWeightedJob(t *testing.T, set ...string) *prepare.Job {
	t.Helper()
	j, err := weightedJob(t, set...)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// The expected scores come from scikit-learn's dummy estimators with sample_weight.
func TestBaselinesUseRowWeights(t *testing.T) {
	for _, c := range []struct {
		target, loss, answer string
		score                float64
	}{
		{"kind", "cross_entropy", "well", 0.8},
		{"size", "mse", "18", 4},
		{"tags", "binary_cross_entropy", "b", 0.8},
	} {
		b := mustWeightedJob(t, "data.target="+c.target, "loss="+c.loss).Baselines()
		if len(b) != 1 || b[0].Answer != c.answer || math.Abs(b[0].Value-c.score) > 1e-9 {
			t.Errorf("%s: got %v, want %s with %v", c.target, b, c.answer, c.score)
		}
	}
}

func TestOnlyNewJobsGetTheNewArithmetic(t *testing.T) {
	const norm = "model=[batch_norm, dense]"
	j := mustWeightedJob(t, norm, "loss={cross_entropy: {class_weights: {ill: 3}}}")
	if got := j.Spec.Net.MeanWeights; len(got) != 1 || got[0] != 5.25 {
		t.Errorf("the mean weights are %v, want 630/120", got)
	}
	if j.Spec.Net.BatchNormWindow == 0 || j.Spec.FeatureLevel() != 15 {
		t.Errorf("the job has the feature level %d:\n%s", j.Spec.FeatureLevel(), j.Spec.Canonical())
	}

	for _, set := range [][]string{{norm, "resolved=true"}, {"data.weight=null"}, {"data.weight=null", "model=[{batch_norm: {lr_factor: 0}}, dense]"}} {
		if s := mustWeightedJob(t, set...).Spec; s.Has("mean_weights") || s.Has("batch_norm_window") {
			t.Errorf("%s gives:\n%s", set, s.Canonical())
		}
	}
}

func TestWarmupMustEndBeforeTheTraining(t *testing.T) {
	for _, set := range []string{"schedule={cosine: {warmup: 24}}", "groups=[{match: .*bias, schedule: {linear: {warmup: 24}}}]"} {
		if _, err := weightedJob(t, set); err == nil || !strings.Contains(err.Error(), "takes 24 steps, but the training has only 24") {
			t.Errorf("%s: the error is %v", set, err)
		}
		mustWeightedJob(t, set, "resolved=true")
		mustWeightedJob(t, set, "epochs=7")
	}
	mustWeightedJob(t, "schedule={cosine: {warmup: 1000, max_warmup: 0.2}}")
}

func TestPlateauGetsAValidationSet(t *testing.T) {
	if j := mustWeightedJob(t, "schedule=plateau"); j.Validation == nil || j.Test == nil {
		t.Errorf("the job lacks a validation set or a test set:\n%s", j.Spec.Canonical())
	}
}
