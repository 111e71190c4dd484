package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A model leaves out padding, or counts it, as it did in training, however it is opened.
func TestModelsKeepTheirTreatmentOfPadding(t *testing.T) {
	run := func(args ...string) string {
		t.Helper()
		out, err := typed(t, args...)
		if err != nil {
			t.Fatal(args, err)
		}
		return out
	}
	predict := func(args ...string) []string {
		t.Helper()
		return regexp.MustCompile(`"values":\[[^\]]*\]`).FindAllString(run(append([]string{"predict", "--json"}, args...)...), -1)
	}
	start := func(length int) (dir, job, path string) {
		dir = t.TempDir()
		job = filepath.Join(dir, "job.yaml")
		write(t, job, fmt.Sprintf("name: words\ndata: {format: csv, train: t.csv, target: y, columns: {x: text}, length: %d}\n"+
			"model: [{embedding: {dim: 4, name: table}}, transpose, global_avg_pool, {dense: {units: 1, name: y}}]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n", length))
		write(t, filepath.Join(dir, "t.csv"), "x,y\ngood film,1.5\nbad,2.5\na good bad film,3.5\n")
		return dir, job, begin(t, job)
	}
	_, _, short := start(4)
	dir, job, long := start(12)
	records := filepath.Join(dir, "t.csv")
	want := predict(short, "--records", records)
	run("export", long, "--onnx", filepath.Join(dir, "m.onnx"))
	run("import", filepath.Join(dir, "m.onnx"), "--out", filepath.Join(dir, "imported"))
	for _, args := range [][]string{{long, "--records", records}, {long, "--job", job, "--data", "train"}, {filepath.Join(dir, "imported.safetensors"), "--job", job, "--data", "train"}} {
		if got := predict(args...); len(want) != 3 || !slices.Equal(got, want) {
			t.Errorf("%v: %v, want %v", args, got, want)
		}
	}

	tensors, metadata, _, err := checkpoint.LoadModel(long)
	if err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(dir, "old.safetensors")
	metadata[shard.MetaFit] = strings.Replace(metadata[shard.MetaFit], `,"padded":true`, "", 1)
	if _, err := checkpoint.SaveModel(old, tensors, metadata); err != nil {
		t.Fatal(err)
	}
	counted := predict(old, "--records", records)
	for _, path := range []string{old, silent(t, old)} {
		if got := predict(path, "--job", job, "--data", "train"); slices.Equal(got, want) || !slices.Equal(got, counted) {
			t.Errorf("%s: %v, want %v and not %v", path, got, counted, want)
		}
	}
}
