package resolve_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fitted describes a job of its user's own layers, without held-out records, as package resolve_test does.
func fitted(j *prepare.Job) *resolve.Fitted {
	fit := func(spec *job.Spec, data dataset.Manifests) (*resolve.Fitted, error) {
		resolved, err := spec.Resolved()
		if err != nil {
			return nil, err
		}
		other, err := prepare.FitOutline(resolved, j.Root, data)
		if err != nil {
			return nil, err
		}
		return fitted(other), nil
	}
	return &resolve.Fitted{Spec: j.Spec, Plan: j.Plan, Data: dataset.Manifests{Train: j.Train.Manifest}, Sampler: j.Train.Dealer, Estimates: j, Fit: fit,
		PlannedRows: func(_ job.Scale, lanes int, _ float64) int { return j.Rows(lanes) }}
}

// speedup returns the lowest speed-up that rounds to the one in the note of a plan.
func speedup(t *testing.T, j *prepare.Job) (x float64) {
	_, rest, _ := strings.Cut(j.ScaleNote(), "an estimated ")
	_, err := fmt.Sscan(rest, &x)
	noError(t, err)
	return x - 0.05
}

const lossOfEight = "loss={composed: {name: total, like: raw, layers: [{subtract: {from: [output, target]}}], batch: [{records: 8, layers: [flatten, reduce]}]}}"

func TestBatchStaysForItsLossAndForSmallDraws(t *testing.T) {
	root := scaleRoot(t)
	for grows, sets := range map[bool][][]string{true: {nil}, false: {{"draws=40", "epochs=80000"}, {lossOfEight, "loss.composed.batch[0].records=0"}}} {
		for _, set := range sets {
			p := resolve.NewPlanner(fitted(resolveScaled(t, root, decode(t, tunedLayers, set...))), job.Scale{Machines: 8, Cores: 1, BitsPerSecond: 1e8, Adjust: job.AdjustableSettings()})
			if growth := p.BestGrowth(8); (growth > 1) != grows {
				t.Errorf("%q: the batch grows %d times", set, growth)
			}
		}
	}
}

func TestDefaultLengthCountsOneDraw(t *testing.T) {
	length := func(draws int64) string {
		spec, err := resolve.Size(t.Context(), decode(t, ownLayers, eight, fmt.Sprint("draws=", draws)), dataset.Manifests{Train: &shard.Manifest{Records: 2000 * draws}})
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(spec.Epochs, " epochs in batches of ", spec.GlobalBatch)
	}
	if one, many := length(1), length(50); one != many {
		t.Errorf("one draw: %s; 50 draws: %s", one, many)
	}
}
