package e2e

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"regexp"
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

// The output layer of the language model and the narrow dense layers of the ConvNeXt block are mixed from edition 15 on.
func TestOneHashWithMoreMixedLayers(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 2100, Width: 128, Inner: 160, Layers: 1, Heads: 2, KVHeads: 2, Tied: true}.Write(filepath.Join(dir, "base")))
	hubtest.Write(t, dir, "train.txt", randommodel.Text(3000))
	const common = "precision: mixed\nedition: 15\nsteps: 4\nglobal_batch: 32\nlanes: 8\n"
	hubtest.Write(t, dir, "language.yaml", "name: language\nmodel: {pretrained: ./base, mode: full}\n"+
		"data: {format: language, train: train.txt, length: 12}\n"+common)

	images := unpackFrozen(t)
	hubtest.Write(t, images, "convnext.yaml", `name: convnext
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
model:
  - conv2d: {filters: 96, kernel: 2, stride: 2}
  - residual: [
      {conv2d: {filters: 96, groups: 96, kernel: 7, padding: 3}}, {reshape: [96, -1]}, transpose,
      layer_norm, {dense: 384}, gelu, {dense: 96}, transpose, {reshape: [96, 6, 6]}]
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: adamw
`+common)

	cluster := newMixedCluster(t, withoutFiles(t))
	for _, file := range []string{filepath.Join(dir, "language.yaml"), filepath.Join(images, "convnext.yaml")} {
		cluster.oneHash(file)

		one := trainFile(t, file, nil, "--workers", "1", "--runs", "none").WeightsSHA256
		if eight := trainFile(t, file, nil, "--workers", "8", "--runs", "none").WeightsSHA256; eight != one {
			t.Errorf("%s: weights %s on eight workers, but %s on one", filepath.Base(file), eight, one)
		}
		if older := trainFile(t, file, nil, "--workers", "1", "--runs", "none", "--set", "edition=14").WeightsSHA256; older == one {
			t.Errorf("%s: the edition has no effect", filepath.Base(file))
		}
	}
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

// What was made in float32 without naming it, as up to release 0.6, does not get the default of a new training.
func TestDefaultPrecisionIsForNewTrainings(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 100, Width: 384, Inner: 1536, Layers: 2, Heads: 4, KVHeads: 4, Tied: true}.Write(filepath.Join(dir, "base")))
	hubtest.Write(t, dir, "text.txt", randommodel.Text(256))
	// The job has a validation set, because a new search would add one, which the searches of those releases did not.
	hubtest.Write(t, dir, "job.yaml", "name: wide\nmodel: {pretrained: ./base, mode: lora}\n"+
		"data: {format: language, train: text.txt, validation: text.txt, test: text.txt, length: 32}\nsteps: 2\n")
	hubtest.Write(t, dir, "search.yaml", "search: {method: grid, fields: {seed: [5, 6]}}\n")
	lockstep := commandsIn(t, dir)
	resolved := lockstep("validate job.yaml --resolved --set version=0.8") // which still states every default
	hubtest.Write(t, dir, "old.yaml", regexp.MustCompile(`(?m)^(version|precision|edition|calibrate|# lockstep): .*\n`).ReplaceAllString(resolved, ""))
	loss := func(command string) float64 {
		var r struct{ Loss, Result float64 }
		noError(t, json.Unmarshal([]byte(lockstep(command+" --json")), &r))
		return r.Loss + r.Result
	}
	if mixed, old := loss("train job.yaml"), loss("train old.yaml -o old.safetensors"); mixed == old {
		t.Errorf("the new job and the stored one both have the loss %v", old)
	}
	lockstep("verify wide.safetensors --base base")
	lockstep("verify old.safetensors --base base")
	for _, same := range [][2]string{
		{"eval --job old.yaml", "eval --job job.yaml"},
		{"eval old.safetensors --job old.yaml", "eval old.safetensors --job job.yaml"},
		{"eval wide.safetensors --job old.yaml --set precision=mixed", "eval wide.safetensors --job job.yaml"},
	} {
		if want, got := loss(same[0]), loss(same[1]); got != want {
			t.Errorf("%s gives %v, but %s gives %v", same[0], want, same[1], got)
		}
	}

	want := loss("tune old.yaml --search search.yaml --study study.json")
	study, err := os.ReadFile(filepath.Join(dir, "study.json"))
	noError(t, err)
	hubtest.Write(t, dir, "study.json", regexp.MustCompile(`"defaults": \d+,`).ReplaceAllString(string(study), "")) // as those releases wrote it
	if got := loss("tune job.yaml --search search.yaml --study study.json"); got != want {
		t.Errorf("the continued search gives %v, want %v", got, want)
	}
}
