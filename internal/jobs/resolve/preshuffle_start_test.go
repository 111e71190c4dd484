package resolve

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestOrderOfAContinuedJob(t *testing.T) {
	const text = "name: test\ndata: {format: idx, train: {images: images, labels: labels}}\nmodel: [flatten, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 8\nlanes: 1\nepochs: 1\n"
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	// The keys are fields of the job that trained the start model.
	for field, want := range map[string]bool{"": true, "draws: 2": false, "preshuffle: true": true} {
		var file bytes.Buffer
		root, provenance := t.TempDir(), fmt.Sprintf(`{"job": %q}`, text+field)
		must(safetensors.Write(&file, nil, map[string]string{shard.MetaInput: "null", shard.MetaFit: "{}", startmodel.MetaProvenance: provenance}))
		must(os.WriteFile(filepath.Join(root, "a.safetensors"), file.Bytes(), 0o600))
		spec, err := job.Decode("job.yaml", []byte(text), []string{"start.weights=a.safetensors"})
		must(err)

		mixed := Data(spec, root).Preshuffle == dataset.PreshuffleLarge
		r := resolver{spec: spec, root: root}
		r.data.Train = &shard.Manifest{Records: 1 << 21, Preshuffled: mixed}
		spec, err = r.preshuffle(t.Context())
		must(err)
		if mixed != want || spec.Has("preshuffle") != want {
			t.Errorf("after a model with %q: preshuffled %v, as\n%s", field, mixed, spec.Canonical())
		}
	}
}
