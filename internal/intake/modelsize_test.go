package intake

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A base counts as its file does, in either type.
func TestModelSizeWithABase(t *testing.T) {
	const text = `{name: a, data: {format: csv, train: t.csv, target: y}, loss: mse, optimizer: sgd, epochs: 1, global_batch: 2, lanes: 1,
model: [dense: 200, dense: {units: 200, name: trunk}, dense: 1], start: {weights: base.safetensors}, groups: [{match: "trunk.weight", lr_factor: 0}]}`
	for _, weight := range []safetensors.Tensor{{F32: make([]float32, 40_000)}, {BF16: make([]uint16, 40_000)}} {
		weight.Name, weight.Shape = "trunk.weight", []int{200, 200}
		dir, base := t.TempDir(), new(bytes.Buffer)
		written := errors.Join(safetensors.Write(base, []safetensors.Tensor{weight}, nil),
			os.WriteFile(filepath.Join(dir, "base.safetensors"), base.Bytes(), 0o600), os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,y\n1,2\n3,5\n"), 0o600))
		op, err := submission(t.Context(), job.Reader{}, &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: dir}, nil)
		if err := errors.Join(written, err); err != nil {
			t.Fatal(err)
		}
		if header := op.ModelBytes - op.Base.Bytes - 4*(op.Parameters-40_000); op.Base.Bytes != int64(base.Len()) || header < 1000 || header > 10_000 {
			t.Errorf("%s: %d bytes, of which %d are the base of %d", weight.DType(), op.ModelBytes, op.Base.Bytes, base.Len())
		}
	}
}
