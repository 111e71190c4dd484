package prepare_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// An outline has the memory estimate of the whole job, and computes only after WithWeights.
func TestOutlineAgreesWithNew(t *testing.T) {
	engine, err := tensor.New(tensor.Config{Threads: 1})
	noError(t, err)
	defer engine.Close()
	for _, family := range []string{"llama", "gpt2"} {
		root := hubtest.Folder(t, family)
		hubtest.Edit(t, root, "tokenizer_config.json", map[string]any{"eos_token": "[SEP]"})
		hubtest.Write(t, root, "t.txt", "w4 w5 w6 w7 w8 w9 w10 w11 w12\n")
		spec, err := job.Decode("job.yaml", []byte("name: j\ndata: {format: language, train: t.txt, length: 8}\nmodel: {pretrained: ., mode: lora}\n"), nil)
		noError(t, err)
		whole, err := prepare.New(t.Context(), spec, root)
		noError(t, err)
		outline, err := prepare.Outline(t.Context(), spec, root)
		noError(t, err)
		if got, want := outline.Memory(1), whole.Memory(1); got != want {
			t.Errorf("%s: %v bytes, want %v", family, got, want)
		}
		loaded, err := outline.WithWeights()
		noError(t, err)
		want, err := nn.InitialParameters(engine, whole.Plan)
		noError(t, err)
		got, err := nn.InitialParameters(engine, loaded.Plan)
		noError(t, err)
		if diff := cmp.Diff(want.Tensors(), got.Tensors()); diff != "" {
			t.Errorf("%s: initial weights (-want +got):\n%s", family, diff)
		}
		_, training := nn.NewTrainer(engine, outline.Plan, 1, 1)
		_, inference := nn.InitialParameters(engine, outline.Inference)
		for _, err := range []error{training, inference} {
			if err == nil || !strings.Contains(err.Error(), "WithWeights") {
				t.Errorf("%s: computing with an outline: error %v, want one that names WithWeights", family, err)
			}
		}
	}
}

// A worker reads the elements once: when it loads them. Damage is found then.
func TestFitOutlineLeavesChecksumsToWithWeights(t *testing.T) {
	root := hubtest.Folder(t, "llama")
	hubtest.Edit(t, root, "tokenizer_config.json", map[string]any{"eos_token": "[SEP]"})
	hubtest.Write(t, root, "t.txt", "w4 w5 w6 w7 w8 w9 w10 w11 w12\n")
	spec, err := job.Decode("job.yaml", []byte("name: j\ndata: {format: language, train: t.txt, length: 8}\nmodel: {pretrained: ., mode: lora}\n"), nil)
	noError(t, err)
	accepted, err := prepare.Outline(t.Context(), spec, root)
	noError(t, err)
	weights, err := os.ReadFile(filepath.Join(root, "model.safetensors"))
	noError(t, err)
	weights[len(weights)-2] ^= 1
	hubtest.Write(t, root, "model.safetensors", string(weights))

	resolved, err := accepted.Spec.Resolved()
	if err != nil {
		t.Fatal(err)
	}
	outline, err := prepare.FitOutline(resolved, root, dataset.Manifests{Train: accepted.Train.Manifest})
	noError(t, err)
	if got, want := outline.Memory(1), accepted.Memory(1); got != want {
		t.Errorf("%v bytes of memory, want %v", got, want)
	}
	_, loading := outline.WithWeights()
	_, accepting := prepare.Outline(t.Context(), accepted.Spec, root)
	for _, err := range []error{loading, accepting} {
		if err == nil || !strings.Contains(err.Error(), "checksum") {
			t.Errorf("damaged weights: error %v, want one about the checksum", err)
		}
	}
}
