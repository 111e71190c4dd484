package resolve_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// impliedEdition returns the edition that a job needs for its fields alone.
func impliedEdition(t *testing.T, spec *job.Spec) int {
	t.Helper()
	without, err := spec.With(job.Setting{Path: "edition"})
	noError(t, err)
	return without.Edition
}

func TestANewJobGetsTheNewestEdition(t *testing.T) {
	tier.From(t, tier.CI)
	wide, narrow := llamaRoot(t, 384, false), llamaRoot(t, 32, false)
	for _, c := range []struct {
		name, root, text, sets string
		want                   int
		outliers               bool
	}{
		{"LoRA", wide, tunedLlama, "", edition.Newest, true},
		{"full", wide, tunedLlama, "model.mode=full", edition.Newest, true},
		{"int8", wide, tunedLlama, "precision=int8", edition.Newest, true},
		{"opted out", wide, tunedLlama, "edition=9 precision=mixed", 9, false},
		{"float32", wide, tunedLlama, "precision=float32", edition.Newest, false},
		{"narrow", narrow, tunedLlama, "precision=mixed", edition.Newest, false},
		{"from scratch", wide, ownGPT, "scale.machines=2", edition.Newest, false},
	} {
		j := resolveScaled(t, c.root, decode(t, c.text, strings.Fields(c.sets)...))
		if j.Spec.Edition != c.want || j.Spec.Net.FlushState != (c.want == edition.Newest) {
			t.Errorf("%s: want edition %d, got\n%s", c.name, c.want, j.Spec.Canonical())
		}
		if j.Plan.HasOutlierChannels() != c.outliers {
			t.Errorf("%s: the job has outlier channels: %t", c.name, !c.outliers)
		}

		for _, text := range [][]byte{j.Spec.Text(), j.Spec.File()} {
			stored, err := job.Decode("stored.yaml", text, nil)
			noError(t, err)
			if again := resolveScaled(t, c.root, stored); !maps.Equal(hashed(t, again), hashed(t, j)) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.name, text, again.Spec.Canonical())
			}
		}
	}
}

func TestPlanHasTheCostsOfItsEdition(t *testing.T) {
	root := llamaRoot(t, 384, false)
	plan := func(sets ...string) float64 {
		sets = append(sets, "model.mode=full", "precision=mixed", "data.length=32", "global_batch=8", "epochs=2000", "optimizer=adamw",
			"workers.min=8", "scale={machines: 8, cores: 1, network: 100Gbit, latency: 0s}")
		times, _ := resolveScaled(t, root, decode(t, tunedLlama, sets...)).Comparison()
		return times.Planned
	}

	if got, named, old := plan(), plan("edition=10"), plan("edition=9"); got != named || got == old {
		t.Errorf("the plan takes %g s without an edition, %g s with edition 10, and %g s with edition 9", got, named, old)
	}
}
