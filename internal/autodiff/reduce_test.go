package autodiff

import (
	"math"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func TestLogSoftmaxIgnoresAnOffset(t *testing.T) {
	eng, err := tensor.New(tensor.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	x := []float32{0, 0, -1e9, -1e9, 1e6, 1e6, -math.MaxFloat32, -math.MaxFloat32}
	p := new(Graph).Input(2, 2).LogSoftmax().Compile()
	f := &Frame{Engine: eng, Rows: 2, X: [][]float32{x}, Y: make([]float32, len(x)), Work: make([]float32, p.Work())}
	p.Forward(f)
	for i, y := range f.Y {
		if !(math.Abs(float64(y)+math.Ln2) < 1e-6) {
			t.Errorf("two scores of %v give %v, want -log(2)", x[i], y)
		}
	}
}
