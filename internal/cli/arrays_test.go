package cli

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
)

const arraysJob = `name: tags
data: {format: arrays, train: train, test: train, target: y, tokens: {ids: 3}, classes: 3, ignore: -100}
model: [{embedding: {dim: 4, from: ids}}, reshape: [4, 4], dense: 3, reshape: [2, 2, 3]]
loss: cross_entropy
metrics: [accuracy]
optimizer: {adam: {lr: 0.1}}
epochs: 1
global_batch: 2
lanes: 2
`

func integerArray(shape []int, values ...int64) string {
	b, _ := binary.Append(npy.AppendHeader(nil, "<i8", shape), binary.LittleEndian, values) // integers always encode
	return string(b)
}

// trainedOnArrays trains arraysJob in a new working directory, and writes m.safetensors.
func trainedOnArrays(t *testing.T, ids, y string, set ...string) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("train", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"job.yaml": arraysJob, "train/ids.npy": ids, "train/y.npy": y} {
		write(t, filepath.FromSlash(name), content)
	}
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml", Overrides: set})
	if err == nil {
		err = outfile.Replace("m.safetensors", trained(t, c, 60).WriteSafetensors)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// predictedArray returns the file that predict writes for new.npy. The argument failed is the number of records that
// must fail, such as "1 of 2", or "" if none may.
func predictedArray(t *testing.T, failed string, flags ...string) string {
	t.Helper()
	out, err := typed(t, append([]string{"predict", "m.safetensors", "--records", "new.npy", "--out", "y.npy"}, flags...)...)
	if failed == "" && err != nil || failed != "" && !failedRecords(err, failed) {
		t.Fatalf("error %v, want one for %q records\n%s", err, failed, out)
	}
	if !strings.HasSuffix(out, " to y.npy\n") {
		t.Fatal(out)
	}
	return readText(t, "y.npy")
}

// Most targets of token 1 are ignored. If they counted as class 0, that would be its prediction.
func TestClassesOfPositions(t *testing.T) {
	trainedOnArrays(t, integerArray([]int{2, 2, 2}, 0, 1, 1, 1, 2, 1, 1, 0), integerArray([]int{2, 2, 2}, 1, 2, -100, -100, 0, -100, -100, 1))
	type prediction struct {
		Values, Probabilities []float64
		Shape                 []int
		Target                []any
	}
	first := typedJSON[prediction](t, "predict", "m.safetensors", "--job", "job.yaml", "--json", "--limit", "1")
	if got := fmt.Sprint(first.Values, first.Shape, first.Target); got != "[1 2 2 2] [2 2] [1 2 <nil> <nil>]" || slices.Min(first.Probabilities) < 0.9 {
		t.Errorf("predicted %+v", first)
	}
	write(t, "new.npy", integerArray([]int{2, 2, 2}, 0, 0, 3, 0, 2, 1, 0, 2))
	if got, want := predictedArray(t, "1 of 2"), integerArray([]int{2, 2, 2}, -1, -1, -1, -1, 0, 2, 1, 0); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	write(t, "train/y.npy", integerArray([]int{2, 2, 2}, 1, -100, -100, -100, -100, -100, -100, 2))
	e := typedJSON[struct{ Metrics map[string]float64 }](t, "eval", "m.safetensors", "--records", "train", "--json")
	if e.Metrics["accuracy"] != 0.5 {
		t.Errorf("one of two targets is right, but the metrics are %v", e.Metrics)
	}
	if _, err := typed(t, "validate", "job.yaml", "--set", "augment=[colour]"); err == nil || !strings.Contains(err.Error(), "range of pixel values") {
		t.Errorf("colour: %v", err)
	}
}

func TestClassesOfRecordsAsAnArray(t *testing.T) {
	trainedOnArrays(t, integerArray([]int{4}, 0, 1, 1, 1), integerArray([]int{4}, 1, -100, 2, -100), "model=[embedding: 4, flatten, dense: 3]", "global_batch=4")
	write(t, "new.npy", integerArray([]int{2}, 1, 0))
	if got, want := predictedArray(t, ""), integerArray([]int{2}, 2, 1); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	body, ok := bytes.CutPrefix([]byte(predictedArray(t, "", "--top", "all")), npy.AppendHeader(nil, "<f4", []int{2, 3}))
	if !ok || len(body) != 24 || math.Float32frombits(binary.LittleEndian.Uint32(body[8:])) < 0.9 {
		t.Errorf("the probabilities are %q", body)
	}
}

func floatArray(shape []int, values ...float64) string {
	b, _ := binary.Append(npy.AppendHeader(nil, "<f8", shape), binary.LittleEndian, values) // numbers always encode
	return string(b)
}

// The classes are a column, (N, 1). Only a mask may hold -inf.
func TestColumnOfClassesAndInfiniteInputs(t *testing.T) {
	const data = "data={format: arrays, train: train, target: y, classes: 3}"
	infinite := floatArray([]int{2, 1}, math.Inf(-1), 1)
	for _, model := range []string{"model=[gelu, dense: 8, relu, dense: 3]", "model=[dense: 8, tanh, dense: 3]"} { // NaN, and saturation
		trainedOnArrays(t, floatArray([]int{2, 1}, -1, 1), integerArray([]int{2, 1}, 1, 2), data, model)
		write(t, "new.npy", infinite)
		if got, want := predictedArray(t, "1 of 2"), integerArray([]int{2}, -1, 2); got != want {
			t.Errorf("%s: got %q, want %q", model, got, want)
		}
	}
	if out, err := typed(t, "validate", "job.yaml", "--set", data, "--set", "model=[dense: 3]"); err != nil || !strings.Contains(out, `"0" has 0, "1" has 1`) {
		t.Errorf("the classes are not counted: %v\n%s", err, out)
	}
	write(t, "train/ids.npy", infinite)
	if _, err := typed(t, "validate", "job.yaml", "--resolved", "--set", data, "--set", "model=[exp, dense: 3]"); err != nil {
		t.Errorf("a mask: %v", err)
	}
	if _, err := typed(t, "validate", "job.yaml", "--set", data, "--set", "model=[flatten, dense: 3]"); err == nil || !strings.Contains(err.Error(), `"ids" has -Inf`) {
		t.Errorf("an ordinary input: %v", err)
	}
}

// The class of a record is its length, which the network sees only through pack.
func TestLengthsOfArrays(t *testing.T) {
	set := []string{"data={format: arrays, train: train, inputs: [ids, y], target: y, classes: 3, lengths: {y: 2}}", "shuffle=none", "draws=2", "drop_last=true",
		"model=[{pack: {from: [y, ids], name: p}}, {unpack: {from: [y, p]}}, flatten, dense: 3]"}
	trainedOnArrays(t, integerArray([]int{6, 2, 1}, slices.Repeat([]int64{1}, 12)...), integerArray([]int{6}, 1, 2, 1, 2, 1, 2), set...)
	if e := typedJSON[struct{ Metrics map[string]float64 }](t, "eval", "m.safetensors", "--records", "train", "--json"); e.Metrics["accuracy"] != 1 {
		t.Errorf("the metrics are %v", e.Metrics)
	}
	for wrong, want := range map[string]string{"data.lengths.y=1": "allows the lengths 1 to 1", "data.lengths.ids=2": "one number for each record",
		"draws=4": "draws is 4", "global_batch=4": "leaves no training steps", "data.test={fraction: 0.5}": "held-out records"} {
		if _, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml", Overrides: append(set, wrong)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}
