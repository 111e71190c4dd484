package e2e

import (
	"encoding/json"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeMixedJob writes a job that trains a whole language model in mixed precision, and returns its folder.
func writeMixedJob(t *testing.T) string {
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 100, Width: 128, Inner: 160, Layers: 1, Heads: 2, KVHeads: 2, Tied: true}.Write(filepath.Join(dir, "base")))
	hubtest.Write(t, dir, "train.txt", randommodel.Text(900))
	hubtest.Write(t, dir, "test.txt", randommodel.Text(100))
	const data = "data: {format: language, train: train.txt, test: test.txt, length: 12}\nsteps: 4\nglobal_batch: 16\nlanes: 4\n"
	hubtest.Write(t, dir, "job.yaml", "name: tiny\nmodel: {pretrained: ./base, mode: full}\nprecision: mixed\n"+data)
	hubtest.Write(t, dir, "more.yaml", "name: more\nmodel: {pretrained: tiny.safetensors}\n"+data)
	return dir
}

func TestOneHashInMixedPrecision(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	newMixedCluster(t, withoutFiles(t)).oneHash(filepath.Join(writeMixedJob(t), "job.yaml"))
}

func TestUsingAModelOfMixedPrecision(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	lockstep := commandsIn(t, writeMixedJob(t))
	loss := func(command string) float64 {
		var result struct{ Loss float64 }
		noError(t, json.Unmarshal([]byte(lockstep(command+" --json")), &result))
		return result.Loss
	}
	exact, mixed := loss("train job.yaml --set precision=float32 -o exact.safetensors"), loss("train job.yaml")
	if exact == mixed || math.Abs(mixed/exact-1) > 0.005 {
		t.Errorf("the test loss is %v, and %v in float32", mixed, exact)
	}
	lockstep("verify tiny.safetensors --base base")
	lockstep("export tiny.safetensors --hf exported --onnx tiny.onnx")
	for _, model := range []string{"tiny.safetensors", "tiny.safetensors --precision float32", "./exported --set data.length=12"} {
		if got := loss("eval --records test.txt " + model); math.Abs(got-mixed) > 1e-6 {
			t.Errorf("%s has the loss %v, want %v as in training", model, got, mixed)
		}
	}
	if !strings.Contains(lockstep("validate more.yaml --resolved"), "precision: mixed") {
		t.Error("a job that continues the model does not inherit its precision")
	}
	if got := loss("train more.yaml"); got >= mixed {
		t.Errorf("continuing takes the loss from %v to %v", mixed, got)
	}
}
