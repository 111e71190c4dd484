package e2e

import (
	"encoding/json"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// writeOutlierJob writes a job for LoRA on a model that is wide enough for outlier channels, and returns its folder.
func writeOutlierJob(t *testing.T) string {
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 100, Width: 256, Inner: 288, Layers: 1, Heads: 4, KVHeads: 2, Tied: true}.Write(filepath.Join(dir, "base")))
	hubtest.Write(t, dir, "train.txt", randommodel.Text(900))
	hubtest.Write(t, dir, "test.txt", randommodel.Text(100))

	const data = "data: {format: language, train: train.txt, test: test.txt, length: 12}\nsteps: 4\nglobal_batch: 16\nlanes: 4\n"
	hubtest.Write(t, dir, "job.yaml", "name: tiny\nmodel: {pretrained: ./base, mode: lora}\nprecision: mixed\n"+data)
	hubtest.Write(t, dir, "more.yaml", "name: more\nmodel: {pretrained: tiny.safetensors}\n"+data)
	return dir
}

func TestOneHashWithOutlierChannels(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	c, path := newMixedCluster(t, withoutFiles(t)), filepath.Join(writeOutlierJob(t), "job.yaml")
	c.oneHash(path)
	c.oneHash(path, "model.mode=full")
}

func TestUsingAModelWithOutlierChannels(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := writeOutlierJob(t)
	lockstep := commandsIn(t, dir)
	loss := func(command string) float64 {
		var result struct{ Loss float64 }
		noError(t, json.Unmarshal([]byte(lockstep(command+" --json")), &result))
		return result.Loss
	}

	trained, old := loss("train job.yaml --without-base"), loss("train job.yaml --set edition=9 -o old.safetensors")
	if math.Abs(trained-old) < 1e-5 {
		t.Errorf("both editions have the loss %v", old)
	}
	lockstep("export tiny.safetensors --safetensors whole.safetensors --precision float32")
	for arguments, want := range map[string]float64{
		"tiny.safetensors --records test.txt":             trained,
		"whole.safetensors --records test.txt":            trained,
		"tiny.safetensors --job job.yaml --set edition=9": trained,
		"old.safetensors --job job.yaml":                  old,
	} {
		if got := loss("eval " + arguments); math.Abs(got-want) > 1e-6 {
			t.Errorf("eval %s gives the loss %v, want %v as in training", arguments, got, want)
		}
	}

	lockstep("verify tiny.safetensors --base base")
	lockstep("verify old.safetensors --base base")
	lockstep("generate tiny.safetensors --prompt w5 --length 3")
	if got := loss("train more.yaml"); got >= trained {
		t.Errorf("continuing takes the loss from %v to %v", trained, got)
	}

	said := lockstep("export tiny.safetensors --hf merged --onnx tiny.onnx")
	for _, text := range []string{said, readFile(t, filepath.Join(dir, "merged", "README.md"))} {
		stated := regexp.MustCompile(`KL divergence is (\S+)`).FindStringSubmatch(text)
		if stated == nil {
			t.Fatalf("the export states no difference:\n%s", text)
		}
		if divergence, _ := strconv.ParseFloat(stated[1], 64); !(divergence > 0 && divergence < 0.005) {
			t.Errorf("the KL divergence from the export is %s", stated[1])
		}
	}
	for file, want := range map[string]bool{"whole.safetensors": true, "more.safetensors": true, "old.safetensors": false, "merged/model.safetensors": false, "tiny.onnx": false} {
		if got := strings.Contains(readFile(t, filepath.Join(dir, file)), graph.OutlierTensor); got != want {
			t.Errorf("%s lists outlier channels: %t", file, got)
		}
	}
}
