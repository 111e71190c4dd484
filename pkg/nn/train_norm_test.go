package nn

import (
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/training"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Plain SGD moves the parameters by the learning rate times the gradient, so the length of that
// way tells the norm. It is the same bits for any number of threads, and measured before clipping.
func TestGradientNorm(t *testing.T) {
	const lr = 0.25
	for name, c := range map[string]struct {
		exact bool
		clip  float64
	}{"exact": {true, 0}, "exact, as a whole": {true, 1e9}, "fast": {false, 0}, "clipped": {true, 1e-3}} {
		t.Run(name, func(t *testing.T) {
			spec := classSpec(2, layers(l("dense", "units", 150), l("relu"), l("dense", "units", 100), l("dense", "units", 3)))
			spec.Optimizer, spec.Exact = makeNode("sgd", "lr", lr, "clip_norm", c.clip), c.exact
			in := classInput(3, 20)
			plan := mustPlan(t, spec, in)
			var norms []float64
			for _, threads := range []int{1, 3} {
				tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: threads}), plan, 8, 2)
				if err != nil {
					t.Fatal(err)
				}
				tr.Init()
				for i := range training.NormEvery {
					before := append([]float32{}, tr.params.Flat...)
					o, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, i, 4, 4)})
					if err != nil {
						t.Fatal(err)
					}
					if i < training.NormEvery-1 {
						if o.GradientNorm != 0 {
							t.Errorf("step %d has the norm %v", i+1, o.GradientNorm)
						}
						continue
					}
					sum := 0.0
					for j, w := range tr.params.Flat {
						sum += math.Pow(float64(w-before[j])/lr, 2)
					}
					way := math.Sqrt(sum)
					if c.clip == 1e-3 && o.GradientNorm < 2*way || c.clip != 1e-3 && math.Abs(way/o.GradientNorm-1) > 1e-4 {
						t.Errorf("norm %v, but the way is %v", o.GradientNorm, way)
					}
					norms = append(norms, o.GradientNorm)
				}
			}
			if norms[0] != norms[1] {
				t.Errorf("norms %v with 1 and 3 threads", norms)
			}
		})
	}
}
