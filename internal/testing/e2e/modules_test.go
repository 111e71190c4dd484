package e2e

import (
	"math"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// savedModules are the jobs of PyTorch modules that python/tests/pytorch/golden.py has written to testdata/modules.
func savedModules() []string {
	return []string{"mlp", "gpt", "encoder", "tagger", "unet", "resnet", "vit", "convnext"}
}

// In ten steps every tensor of a module moves as in PyTorch, within 1 % of the way, and keeps its name.
func TestSavedModulesFollowPyTorch(t *testing.T) {
	for _, name := range tier.Sample(t, tier.CI, 8, savedModules()) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, out := filepath.Join("testdata", "modules", name), filepath.Join(t.TempDir(), "model.safetensors")
			lockstep(t, "train", filepath.Join(dir, "job.yaml"), "--workers", "1", "--threads", "1", "--out", out)
			got, start := tensorsOf(t, out), tensorsOf(t, filepath.Join(dir, "start.safetensors"))
			want := tensorsOf(t, filepath.Join(dir, "pytorch.safetensors"))
			for tensor, values := range want {
				if len(got[tensor]) != len(values) {
					t.Fatalf("%s has %d numbers, want %d", tensor, len(got[tensor]), len(values))
				}
				if off, moved := distance(got[tensor], values), distance(start[tensor], values); !(off <= 0.01*moved+1e-6) {
					t.Errorf("%s is %g from PyTorch's, which has moved by %g", tensor, off, moved)
				}
			}
			for tensor := range got {
				if want[tensor] == nil && !strings.HasPrefix(tensor, "constant:") {
					t.Errorf("the module has no tensor %s", tensor)
				}
			}
		})
	}
}

func TestErrorsAboutAModuleNameThePythonCall(t *testing.T) {
	tier.From(t, tier.CI)
	model := filepath.Join(t.TempDir(), "model.safetensors")
	lockstep(t, "train", "testdata/modules/mlp/job.yaml", "--workers", "1", "--threads", "1", "--out", model)

	for want, args := range map[string][]string{
		"lockstep.torch.save": {"verify", model},
		"lockstep.torch.load": {"export", model, "--hf", t.TempDir()},
	} {
		out, err := exec.Command(program("lockstep"), args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want %q in\n%s", args[0], err, want, out)
		}
	}
}

func TestOneHashWithSavedModules(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	c := newMixedCluster(t, withoutFiles(t))
	for _, name := range savedModules() {
		t.Run(name, func(t *testing.T) {
			c.in(t).oneHash(filepath.Join("testdata", "modules", name, "job.yaml"), "epochs=100000", "global_batch=8")
		})
	}
}

func tensorsOf(t *testing.T, path string) map[string][]float32 {
	t.Helper()
	stored, _, err := safetensors.Read(strings.NewReader(readFile(t, path)))
	noError(t, err)
	tensors := map[string][]float32{}
	for _, tensor := range stored {
		tensors[tensor.Name] = tensor.F32
	}
	return tensors
}

func distance(a, b []float32) (norm float64) {
	for i := range a {
		norm = math.Hypot(norm, float64(a[i]-b[i]))
	}
	return norm
}
