package model

import (
	"bytes"
	"io"
	"math"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
)

// A file of bfloat16 weights is not widened, and gives the results of the same numbers as float32.
func TestOpenBF16(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tensors, metadata, _, err := checkpoint.LoadModel("testdata/flats.safetensors")
	must(err)
	for i, w := range tensors {
		tensors[i].F32 = nil
		for _, v := range w.F32 {
			tensors[i].BF16 = append(tensors[i].BF16, uint16(math.Float32bits(v)>>16))
		}
	}
	save := func(tensors []checkpoint.Tensor) string {
		path := filepath.Join(t.TempDir(), "flats.safetensors")
		_, err := checkpoint.SaveModel(path, tensors, metadata)
		must(err)
		return path
	}
	path := save(tensors)
	widened, _, _, err := checkpoint.LoadModel(path)
	must(err)
	half, wide := open(t, path, Options{}), open(t, save(widened), Options{})
	got, err := half.Predict(flat)
	must(err)
	want, err := wide.Predict(flat)
	must(err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("predictions (-float32 +bfloat16)\n%s", diff)
	}
	written := func(write func(io.Writer) error) []byte {
		var b bytes.Buffer
		must(write(&b))
		return b.Bytes()
	}
	if !bytes.Equal(written(half.WriteONNX), written(wide.WriteONNX)) {
		t.Error("the ONNX files differ")
	}
	kept, _, err := safetensors.ReadBF16(bytes.NewReader(written(half.WriteSafetensors)), 0)
	must(err)
	if !slices.ContainsFunc(kept, func(w safetensors.Tensor) bool { return w.BF16 != nil }) {
		t.Error("the model has widened all weights")
	}
}
