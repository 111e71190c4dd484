package resolve_test

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
)

func TestBenchmarkWarmsUpAsTheWholeJob(t *testing.T) {
	t.Parallel()
	root := scaleRoot(t)
	for _, schedule := range []string{"null", "{plateau: {warmup: 100}}", "{cosine: {warmup: 100, max_warmup: 0.2}}", "one_cycle", "{table: [0.01, 1]}"} {
		whole := resolved(t, root, tunedLayers, "data.validation={fraction: 0.1}", "schedule="+schedule)
		length, _ := whole.Length()
		spec, err := resolve.Benchmark(whole.Spec, whole.Plan, length, 20, 0)
		noError(t, err)

		short, err := prepare.FitOutline(asResolved(t, spec), root, dataset.Manifests{Train: whole.Train.Manifest})
		noError(t, err)
		if got, want := short.Plan.RateFactor(15), whole.Plan.RateFactor(15); got != want {
			t.Errorf("%s: the factor of the rate is %g, want %g", schedule, got, want)
		}
	}
}
