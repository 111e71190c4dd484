package onnx_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/importer"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// reference holds the outputs of onnxruntime for some records. Their shape is that in the file.
type reference struct {
	Shape         []int
	Input, Output []float32
	Classes       []string
	Columns       []string // an input each
}

// Small networks of scikit-learn, Keras and PyTorch say what onnxruntime says; models that
// are no networks are refused for what they are. testdata/programs.py makes the files.
func TestPrograms(t *testing.T) {
	refused := map[string]string{"decision_tree": "the model consists of decision trees", "keras_gru": "TensorFlow exports GRU and SimpleRNN as loops"}
	for _, family := range []string{"sklearn", "keras", "pytorch"} {
		dir := filepath.Join("testdata", "programs")
		text, err := os.ReadFile(filepath.Join(dir, family+".json"))
		if err != nil {
			t.Fatal(err)
		}
		var outputs map[string]reference
		if err := json.Unmarshal(text, &outputs); err != nil || len(outputs) == 0 {
			t.Fatalf("%s: %d networks: %v", family, len(outputs), err)
		}
		for name, want := range outputs {
			t.Run(name, func(t *testing.T) {
				n, err := readNetwork(t, filepath.Join(dir, name+".onnx"), want.Shape)
				if reason := refused[name]; reason != "" {
					if !errors.Is(err, onnx.ErrFormat) || !strings.Contains(err.Error(), reason) {
						t.Errorf("error %v, want ErrFormat with %q", err, reason)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				if d := relative([][]float32{want.predict(t, n)}, [][]float32{want.Output}); !(d <= 1e-5) {
					t.Errorf("differs by %.2g of the largest output", d)
				}
				if !slices.Equal(n.Classes, want.Classes) || !slices.Equal(n.Columns, want.Columns) {
					t.Errorf("classes %q and columns %q, want %q and %q", n.Classes, n.Columns, want.Classes, want.Columns)
				}
			})
		}
	}
}

// predict returns what a network says of the records.
func (s reference) predict(t *testing.T, n *importer.Network) (out []float32) {
	t.Helper()
	b := buildImported(t, n, "", 1)
	each := shapes.Size(s.Shape)
	for x := range slices.Chunk(s.Input, each) {
		batch := &nn.Batch{Inputs: []nn.Column{{F32: x}}}
		if n.Input.Tokens > 0 {
			batch = &nn.Batch{Inputs: []nn.Column{{I32: fill(each, func(i int) int32 { return int32(x[i]) })}}}
		}
		if !slices.Equal(n.Input.Shape, s.Shape) { // the file has the channels last
			batch.Inputs[0].F32 = transposed(x, each/n.Input.Shape[0])
		}
		y, err := b.trainer.Predict(batch, 1)
		if err != nil {
			t.Fatal(err)
		}
		if len(n.Output) == 3 {
			y = transposed(y, n.Output[0])
		}
		out = append(out, y...)
	}
	return out
}

// transposed returns a matrix of the given number of rows with its axes swapped.
func transposed(x []float32, rows int) []float32 {
	columns := len(x) / rows
	return fill(len(x), func(i int) float32 { return x[i%rows*columns+i/rows] })
}
