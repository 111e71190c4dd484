package onnx_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
)

// importModule imports a file of testdata/modules.py.
func importModule(t *testing.T, name string) *importer.Network {
	t.Helper()
	n, err := readNetwork(t, filepath.Join("testdata", "modules", name+".onnx"), nil)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// stateDict returns the tensors of a module, and its outputs for some records.
func stateDict(t *testing.T, module string) (map[string]onnx.Tensor, reference) {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "modules", module+".safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	tensors, _, err := safetensors.Read(f)
	if err != nil {
		t.Fatal(err)
	}
	state := map[string]onnx.Tensor{}
	for _, tensor := range tensors {
		state[tensor.Name] = tensor
	}
	r := reference{Shape: state["input"].Shape[1:], Input: state["input"].F32, Output: state["output"].F32}
	delete(state, "input")
	delete(state, "output")
	return state, r
}

// An imported module computes what PyTorch does, and has exactly the tensors of its state_dict, except for the
// differences that it reports.
func TestModules(t *testing.T) {
	list, bn := strings.Fields, strings.Fields("1.bias 1.running_mean 1.running_var 1.weight")
	for name, c := range map[string]struct {
		want    importer.Differences
		alias   string // a tensor that the file does not mention
		changed string // the tensors that the export has changed
	}{
		"dropout-dynamo":               {want: importer.Differences{NoDropout: true}},
		"dropout-script":               {want: importer.Differences{NoDropout: true}},
		"dropout-dynamo-train":         {},
		"dropout-unfolded-train":       {},
		"batch_norm-dynamo":            {want: importer.Differences{NoDropout: true, FoldedBatchNorm: true, Missing: bn}, changed: "0.weight"},
		"batch_norm-unoptimized":       {want: importer.Differences{NoDropout: true}},
		"batch_norm-unoptimized-train": {},
		"convnext-dynamo":              {want: importer.Differences{NoDropout: true}},
		"convnext-script":              {want: importer.Differences{NoDropout: true, GuessedNames: true}},
		"tied-dynamo":                  {want: importer.Differences{NoDropout: true, Missing: list("embed.weight")}},
		"tied-unoptimized":             {want: importer.Differences{NoDropout: true, Missing: list("embed.weight")}},
		"tied-script":                  {want: importer.Differences{NoDropout: true, GuessedNames: true}},
		"tied-unfolded":                {want: importer.Differences{NoDropout: true}, alias: "head.weight"},
		"operands-dynamo":              {want: importer.Differences{NoDropout: true}},
		"operands-script":              {want: importer.Differences{NoDropout: true}},
		"norms-dynamo":                 {want: importer.Differences{NoDropout: true}},
		"norms-unoptimized":            {want: importer.Differences{NoDropout: true}},
		"norms-script":                 {want: importer.Differences{NoDropout: true, GuessedNames: true}},
		"recurrent-dynamo":             {want: importer.Differences{NoDropout: true}},
		"recurrent-script":             {want: importer.Differences{NoDropout: true, GuessedNames: true}},
		"plain-dynamo":                 {want: importer.Differences{NoDropout: true}},
		"plain-unoptimized":            {want: importer.Differences{NoDropout: true}},
		"plain-script":                 {want: importer.Differences{NoDropout: true}},
		"gain-script":                  {want: importer.Differences{NoDropout: true, GuessedNames: true}, alias: "gamma"},
		"projection-dynamo":            {want: importer.Differences{NoDropout: true, Trained: list("w")}},
		"transposed-dynamo":            {want: importer.Differences{NoDropout: true, Missing: list("w"), Extra: []string{"encode.weight (transposed)", "w (transposed)"}}},
		"transposed-unfolded":          {want: importer.Differences{NoDropout: true, Missing: list("w"), Extra: []string{"encode.weight (transposed)", "w (transposed)"}}},
	} {
		t.Run(name, func(t *testing.T) {
			module, _, _ := strings.Cut(name, "-")
			n := importModule(t, name)
			state, outputs := stateDict(t, module)
			if diff := cmp.Diff(c.want, n.Differences); diff != "" {
				t.Errorf("differences (-want +got):\n%s", diff)
			}
			if d := relative([][]float32{outputs.predict(t, n)}, [][]float32{outputs.Output}); !(d <= 1e-5) {
				t.Errorf("differs by %.2g of the largest output", d)
			}
			for _, got := range n.Tensors {
				want, ok := state[got.Name]
				same := ok && slices.Equal(got.Shape, want.Shape) && (slices.Equal(got.F32, want.F32) || got.Name == c.changed)
				if !same && !slices.Contains(c.want.Extra, got.Name) {
					t.Errorf("%s is %v %v, in the module %v %v", got.Name, got.Shape, got.F32, want.Shape, want.F32)
				}
				delete(state, got.Name)
			}
			for missing := range state {
				if missing != c.alias && !slices.Contains(c.want.Missing, missing) {
					t.Errorf("%s is missing", missing)
				}
			}
			if untied := module == "transposed"; untied != (n.Untied != nil) {
				t.Errorf("not tied: %v", n.Untied)
			}
		})
	}
}

// Import keeps the module's settings that matter only in training.
func TestModulesInTraining(t *testing.T) {
	for name, want := range map[string]struct {
		layer       int
		kind, field string
		value       float64
	}{
		"dropout-dynamo-train":         {2, "dropout", "rate", 0.25},
		"dropout-unfolded-train":       {2, "dropout", "rate", 0.25},
		"batch_norm-unoptimized-train": {1, "batch_norm", "momentum", 0.05},
		"batch_norm-unfolded-train":    {1, "batch_norm", "momentum", 0.05},
	} {
		n := importModule(t, name)
		if got := n.Model[want.layer]; got.Kind != want.kind || got.Fields[want.field] != want.value || n.Differences.NoDropout {
			t.Errorf("%s: layer %d is %s %v, want %+v; %+v", name, want.layer, got.Kind, got.Fields, want, n.Differences)
		}
	}
	if d := importModule(t, "batch_norm-script").Differences; !d.FoldedBatchNorm {
		t.Errorf("dynamo=False has folded the batch normalization: %+v", d)
	}
}

// Tools that rewrite a graph may keep its metadata. A bias that they add counts, although the call has none.
func TestModuleWithStaleMetadata(t *testing.T) {
	file, err := os.ReadFile(filepath.Join("testdata", "modules", "batch_norm-unoptimized.onnx"))
	if err != nil {
		t.Fatal(err)
	}
	m, err := onnx.Read(bytes.NewReader(file), onnx.Beside("testdata/none"))
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range m.Graph.GetNode() {
		if node.GetOpType() == "Conv" {
			node.Input[2] = "1.running_var" // ones
		}
	}
	n, err := importer.Import(m, nil)
	if err != nil {
		t.Fatal(err)
	}
	if extra := n.Differences.Extra; !slices.Equal(extra, []string{"0.bias"}) {
		t.Errorf("the extra tensors are %q, want the bias", extra)
	}
}

// The signature tells parameters from buffers, whatever their names. Without one, doubtful tensors are frozen and listed.
func TestModuleBuffersAreFrozen(t *testing.T) {
	for name, want := range map[string]struct {
		frozen string
		listed int
	}{
		"operands-dynamo": {"center weight", 0},
		"operands-script": {"center table gains.0 shift gains.1 alpha", 5},
	} {
		n := importModule(t, name)
		var frozen []string
		for _, l := range n.Model {
			names, _ := l.Fields["tensors"].(map[string]any)
			for _, tensor := range []string{"weight", "bias"} {
				if full, ok := names[tensor].(string); ok && l.Fields["lr_factor"] == int64(0) {
					frozen = append(frozen, full)
				}
			}
		}
		if got := strings.Join(frozen, " "); got != want.frozen || len(n.Frozen) != want.listed {
			t.Errorf("%s: %q are frozen and %v listed, want %+v", name, got, n.Frozen, want)
		}
	}
}

// Layers get separate tensors if the file does not show that they share one, or if only one of them is trained.
func TestModuleTensorsThatAreNotShared(t *testing.T) {
	for name, want := range map[string]struct{ tensors, untied int }{"folded-script": {2, 0}, "projection-script": {3, 1}} {
		module, _, _ := strings.Cut(name, "-")
		n := importModule(t, name)
		_, outputs := stateDict(t, module)
		if d := relative([][]float32{outputs.predict(t, n)}, [][]float32{outputs.Output}); !(d <= 1e-5) {
			t.Errorf("%s differs by %.2g of the largest output", name, d)
		}
		if len(n.Tensors) != want.tensors || len(n.Untied) != want.untied || len(n.Differences.Extra) != 1 {
			t.Errorf("%s has %d tensors, want %+v; not tied: %v; %+v", name, len(n.Tensors), want, n.Untied, n.Differences)
		}
	}
}
