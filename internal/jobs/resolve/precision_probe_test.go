package resolve_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// addOutliers makes a quarter of the inputs of each MLP huge, and their weights tiny. That changes nothing in float32.
func addOutliers(t *testing.T, root string) {
	path := filepath.Join(root, "model.safetensors")
	file, err := os.ReadFile(path)
	noError(t, err)
	tensors, metadata, err := safetensors.Read(bytes.NewReader(file))
	noError(t, err)

	for _, tensor := range tensors {
		for name, factor := range map[string]float32{"post_attention": 1024, "gate_proj": 1.0 / 1024, "up_proj": 1.0 / 1024} {
			for i := 0; i < len(tensor.F32) && strings.Contains(tensor.Name, name); i += 4 {
				tensor.F32[i] *= factor
			}
		}
	}

	var changed bytes.Buffer
	noError(t, safetensors.Write(&changed, tensors, metadata))
	noError(t, os.WriteFile(path, changed.Bytes(), 0o600))
}

func TestWeightsAreProbedOnce(t *testing.T) {
	tier.From(t, tier.CI)
	root := llamaRoot(t, 384, false)
	var reader job.Reader
	check := func(name, text string, wantProbe, wantMixed bool) *prepare.Job {
		t.Helper()
		var probed atomic.Bool
		ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
			if strings.Contains(doing, "mixed precision") {
				probed.Store(true)
			}
		})

		spec, err := reader.Decode("job.yaml", []byte(text), []string{"name=test"})
		noError(t, err)
		j, err := prepare.Resolve(ctx, spec, root)
		noError(t, err)
		if probed.Load() != wantProbe || j.Spec.Net.Mixed != wantMixed {
			t.Errorf("%s: probed %t, and chose %v", name, probed.Load(), defaults.Of(j.Spec).Chosen["precision"])
		}
		return j
	}

	reader.Decoding.Cache = t.TempDir()
	first := check("first job", tunedLlama, true, true)
	if reason := defaults.Of(first.Spec).Chosen["precision"].Reason; !strings.Contains(reason, " %; the limit") {
		t.Errorf("the reason lacks the error: %s", reason)
	}
	check("other data and seed", classifier+"seed: 7\n", false, true)

	addOutliers(t, root)
	check("named", tunedLlama+"precision: mixed\n", false, true)
	refused := check("other weights", tunedLlama, true, false)
	if note := refused.PrecisionNote(); !strings.HasPrefix(note, "precision: float32, because") {
		t.Errorf("the note is %q", note)
	}

	reader.Decoding.Cache = ""
	check("resolved", string(refused.Spec.Text()), false, false)
}
