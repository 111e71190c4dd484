package resolve_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Most of these jobs leave their optimizer open, and get it from their task, a pretrained model or a model file.
func TestRateResolvesLikeItsLongSpelling(t *testing.T) {
	t.Parallel()
	root, jobs := newRoot(t), ownJobs()
	for _, name := range []string{"table", "texts", "photos", "continued"} {
		jobs[name+" on 4 machines"] = jobs[name] + "scale: {machines: 4, cores: 1}\n"
	}

	for _, name := range tier.Sample(t, tier.CI, 6, slices.Sorted(maps.Keys(jobs))) {
		t.Run(name, func(t *testing.T) {
			short := resolved(t, root, jobs[name], "lr=0.02").Spec
			path := "optimizer." + short.Net.Optimizer.Kind + ".lr"
			long := resolved(t, root, jobs[name], path+"=0.02").Spec
			if digest(short) != digest(long) {
				t.Errorf("lr gives\n%s\nbut %s gives\n%s", short.Canonical(), path, long.Canonical())
			}

			if short.Scale != nil {
				return
			}
			if usual := resolved(t, root, jobs[name]).Spec.Net.Optimizer.Kind; short.Net.Optimizer.Kind != usual {
				t.Errorf("lr replaces the optimizer %s with %s", usual, short.Net.Optimizer.Kind)
			}
			if want := (defaults.Setting{Path: path, Value: "0.02", Origin: defaults.User}); !slices.Contains(resolve.Settings(short), want) {
				t.Errorf("the settings lack %v: %v", want, resolve.Settings(short))
			}
		})
	}
}
