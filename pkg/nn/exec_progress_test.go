package nn

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A gradient that is interrupted before any layer leaves no trace, not even in the cache of features.
func TestInterruptedGradientLeavesNoTrace(t *testing.T) {
	stop := errors.New("stop")
	all := frozenJobs()
	maps.Copy(all, networks())
	for name, n := range tier.SampleKeys(t, tier.CI, 4, all) {
		t.Run(name, func(t *testing.T) {
			n.spec.Custom.Layers = append(slices.Clip(n.spec.Custom.Layers), countedKind(new(int)))
			plan := mustPlan(t, n.spec, n.in)
			calm, interrupted := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 8, 2)
			interrupted.KeepFeatures(1<<20, 16, 16)
			b := taggerBatch(0, 0, 1)
			if n.in.Features[0].Name == record.InputName {
				b = makeBatch(n.in, 0, 5, 3)
			}
			b.Records = make([]int64, b.Len())
			for i := range b.Records {
				b.Records[i] = int64(i)
			}
			probe(t, interrupted, b)
			for at, ended := 0, false; !ended; at++ {
				var seen []float64
				interrupted.WatchProgress(func(done float64) error {
					if seen = append(seen, done); len(seen) > at {
						return stop
					}
					return nil
				})
				err := interrupted.Gradient(b, nil)
				if ended = len(seen) <= at; ended != (err == nil) || !ended && !errors.Is(err, stop) || len(seen) > at+1 {
					t.Fatalf("stopped at call %d: %d calls, error %v", at, len(seen), err)
				}
				if len(seen) == 0 || slices.Min(seen) < 0 || slices.Max(seen) > 1 {
					t.Fatalf("fractions %v", seen)
				}
			}
			interrupted.WatchProgress(nil)
			for _, tr := range []*Trainer{calm, interrupted} {
				if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
					t.Fatal(err)
				}
			}
			sameState(t, calm, interrupted)
		})
	}
}
