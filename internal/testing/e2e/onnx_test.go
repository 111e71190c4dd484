package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/onnxtest"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestExamplesInOnnxruntime exports the network of every example to ONNX and compares its
// output for a batch of random records with that of onnxruntime.
func TestExamplesInOnnxruntime(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	runtime := onnxtest.New(t)
	ours := map[string][]float32{}
	for _, file := range offlineExamples(t) {
		if strings.Contains(readFile(t, file), "\nmodel: auto\n") {
			continue // the job file has no network
		}
		name := filepath.Base(filepath.Dir(file))
		ours[name] = exportExample(t, runtime, name, file)
	}
	theirs := runtime.Run(t)
	for name, y := range ours {
		if d := onnxtest.Difference(y, theirs[name]); !(d <= onnxtest.Tolerance) {
			t.Errorf("%s: differs by %v", name, d)
		}
	}
}

// exportExample adds the network with its initial weights to the runtime, and returns its
// output.
func exportExample(t *testing.T, runtime *onnxtest.Runtime, name, file string) []float32 {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := job.Decode(file, text, []string{"lanes=1", "global_batch=8", "workers={min: 1, max: 1}"})
	if err != nil {
		t.Fatal(err)
	}
	root := newStandIn(t, spec)
	manifest, _, err := dataset.Build(t.Context(), spec.Data, root)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := spec.CheckInput(dataset.InputOf(manifest), 12)
	if err != nil {
		t.Fatal(err)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	params, err := nn.InitialParameters(engine, plan)
	if err != nil {
		t.Fatal(err)
	}
	exec, err := nn.NewExecutor(engine, params, spec.GlobalBatch, 1)
	if err != nil {
		t.Fatal(err)
	}
	b := firstBatch(t, spec, root, manifest)
	var y []float32
	if plan.Drawn() {
		// The model reads normal random numbers; these are as good as any.
		z := &b.Inputs[0]
		z.F32 = z.F32[:b.Len()*plan.Latent()]
		y, err = exec.Decode(z.F32, b.Len())
	} else {
		y, err = exec.Predict(b, b.Len())
	}
	if err != nil {
		t.Fatal(err)
	}
	var tensors []checkpoint.Tensor
	for _, p := range params.Tensors() {
		tensors = append(tensors, checkpoint.Tensor{Name: p.Name, Shape: p.Shape, F32: p.F32})
	}
	var out bytes.Buffer
	if err := exporter.Write(&out, plan, tensors, nil); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	runtime.Add(t, name, out.Bytes(), paddedInputs(plan, b)...)
	y = slices.Clone(y)
	for i := range plan.Outputs()[1:] {
		y = append(y, exec.Output(i+1).F32...)
	}
	return y
}

// paddedInputs returns a batch as an exported graph reads it. Only texts may have a variable length.
func paddedInputs(plan *nn.Plan, b *nn.Batch) (inputs []onnxtest.Input) {
	values, _ := plan.Graph()
	for i, c := range b.Inputs {
		x := onnxtest.Input{Dims: append([]int{b.Len()}, values[i].Shape...)}
		mask, steps := x, x.Dims[len(x.Dims)-1]
		switch {
		case values[i].Variable:
			x.I64, mask.I64 = make([]int32, b.Len()*steps), make([]int32, b.Len()*steps)
			for r := range b.Len() {
				n := copy(x.I64[r*steps:], c.I32[c.Offsets[r]:c.Offsets[r+1]])
				copy(mask.I64[r*steps:], slices.Repeat([]int32{1}, n))
			}
			inputs = append(inputs, x, mask)
			continue
		case values[i].Tokens > 0:
			x.I64 = c.I32
		default:
			x.F32 = c.F32
		}
		inputs = append(inputs, x)
	}
	ports, _ := exporter.Ports(plan)
	for i := range inputs {
		inputs[i].Name = ports[i].Name
	}
	return inputs
}

// firstBatch reads the first batch of training.
func firstBatch(t *testing.T, spec *job.Spec, root string, m *shard.Manifest) *nn.Batch {
	t.Helper()
	set, err := dataset.Open(t.Context(), spec.Data, root, m, "")
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	if err := set.Augment(spec.Augment, spec.Seed); err != nil {
		t.Fatal(err)
	}
	dealer, err := shard.Sequential(m, 1, spec.GlobalBatch)
	if err != nil {
		t.Fatal(err)
	}
	loader := set.Loader(t.Context(), dealer, []int{0}, 0, 0, 1)
	defer loader.Close()
	b, err := loader.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return b
}
