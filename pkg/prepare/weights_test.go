package prepare_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// An outline has the memory estimate of the whole job, and becomes that job with its weights.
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
		if diff := cmp.Diff(nn.InitialParameters(engine, whole.Plan).Tensors(), nn.InitialParameters(engine, loaded.Plan).Tensors()); diff != "" {
			t.Errorf("%s: initial weights (-want +got):\n%s", family, diff)
		}
	}
}
