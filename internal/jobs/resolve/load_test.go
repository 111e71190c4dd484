package resolve_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// countResolutions returns a context, and the number of resolutions that have begun in it.
func countResolutions(t *testing.T) (context.Context, *atomic.Int32) {
	count := new(atomic.Int32)
	return progress.With(t.Context(), func(doing string, _, _ int64) {
		if doing == resolve.Resolving {
			count.Add(1)
		}
	}), count
}

func TestAResolvedJobIsNotResolvedAgain(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	for name, text := range tier.SampleKeys(t, tier.CI, 6, ownJobs()) {
		ctx, count := countResolutions(t)
		once, err := prepare.Resolve(ctx, decode(t, text), root)
		noError(t, err)

		longer, err := prepare.Resolve(ctx, decode(t, string(once.Spec.File()), "epochs=77"), root)
		noError(t, err)
		if changed := resolve.ChangedFields(once.Spec, longer.Spec); count.Load() != 1 || !slices.Equal(changed, []string{"epochs"}) {
			t.Errorf("%s was resolved %d times, and an override has changed %q", name, count.Load(), changed)
		}
	}
}

// The table repeats its rows, so a job without today's defaults would be tested on its training rows.
func TestOwnLayersGetTodaysDefaults(t *testing.T) {
	root := t.TempDir()
	rows := "a,b,y\n"
	for i := range 800 {
		row := i * 37 % 200
		rows += fmt.Sprintf("%d.5,%d.25,%d\n", row*7919%1000, row*104729%997, row*row%7%2)
	}
	hubtest.Write(t, root, "rows.csv", rows)
	const text = "data: {format: csv, train: rows.csv, target: y, columns: {y: category}, test: {fraction: 0.2}}\n" +
		"model: [{dense: 8}, relu, {dense: 2}]\nloss: cross_entropy\noptimizer: {adam: {lr: 0.02}}\n" +
		"epochs: 2\nglobal_batch: 64\nlanes: 8\nearly_stop: {patience: 5}\n"

	want := resolved(t, root, text).Spec
	if want.Data.Test.Copies != dataset.CopiesTogether || want.Data.Validation.IsZero() {
		t.Fatalf("the job lacks a default:\n%s", want.Canonical())
	}

	for version, notes := range map[string]int{"0.7": 1, "0.12": 1, buildinfo.Number: 0} {
		got := resolved(t, root, fmt.Sprintf("version: %q\n%s", version, text)).Spec
		if !bytes.Equal(got.Text(), want.Text()) || len(defaults.Of(got).Notes) != notes {
			t.Errorf("version %s gives the notes %q, and\n%s", version, defaults.Of(got).Notes, got.Text())
		}
	}
}

// A job of lockstep.torch states no version. Each of these settings would get any other job a default that changes its weights.
func TestJobsOfPyTorchModulesGetNoDefaults(t *testing.T) {
	t.Parallel()
	for module, overrides := range map[string][]string{
		"mlp":    {"early_stop.patience=2", "data.test.fraction=0.25"},
		"resnet": {"precision=mixed"},
		"gpt":    {"precision=mixed", "optimizer=muon"},
	} {
		root := "../../testing/e2e/testdata/modules/" + module
		text, err := os.ReadFile(root + "/job.yaml")
		noError(t, err)
		written, err := job.Decode("job.yaml", text, overrides)
		noError(t, err)

		ctx, count := countResolutions(t)
		j, err := prepare.Resolve(ctx, written, root)
		noError(t, err)
		if count.Load() != 0 || !bytes.Equal(j.Spec.Canonical(), written.Canonical()) || j.Spec.Edition != edition.First {
			t.Errorf("%s becomes\n%s", module, j.Spec.Canonical())
		}

		// The argument machines adds a plan, and nothing else.
		planned := resolved(t, root, string(text), append(overrides, "scale.machines=4")...).Spec
		if changed := resolve.ChangedFields(written, planned); !slices.Equal(changed, []string{"scale"}) {
			t.Errorf("the plan for %s changes %q", module, changed)
		}
	}
}

func TestAResolvedJobStillGetsWhatAnOverrideAsksFor(t *testing.T) {
	t.Parallel()
	root := newRoot(t)
	file := string(resolved(t, root, ownJobs()["table"]).Spec.File())
	for override, field := range map[string]string{
		"scale={machines: 4, cores: 1, network: 10Gbit}":  "scale",
		"loss={cross_entropy: {class_weights: balanced}}": "loss",
	} {
		j := resolved(t, root, file, override)
		text := string(asResolved(t, j.Spec).Text())
		if !j.Spec.Has(field) || strings.Contains(text, "balanced") {
			t.Errorf("with %s, the job is\n%s", override, text)
		}
		if again := resolved(t, root, string(j.Spec.File())); !maps.Equal(hashed(t, again), hashed(t, j)) {
			t.Errorf("with %s, the job\n%s\nbecomes\n%s", override, text, again.Spec.Text())
		}
	}
}
