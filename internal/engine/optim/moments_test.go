package optim

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Normalizing keeps moments that fit each other, and clips a first moment that is too large.
func TestNormalizedMoments(t *testing.T) {
	for _, c := range []struct {
		centred  bool
		in, want [][]float32
	}{
		{false, [][]float32{{1, -3, 1, -100}, {4, 1, 0, 1}}, [][]float32{{1, -3, 0, -8}, {4, 1, 0, 1}}},
		{true, [][]float32{{3, 3}, {25, 8}}, [][]float32{{3, 0}, {25, 0}}},
	} {
		m := Moments{First: 0, Second: 1, Centred: c.centred}
		m.Normalize(c.in)
		m.Denormalize(c.in)
		if diff := cmp.Diff(c.want, c.in); diff != "" {
			t.Errorf("centred %t:\n%s", c.centred, diff)
		}
	}
}

func TestFactorsRestoreAnOuterProduct(t *testing.T) {
	var want []float32
	for i := range 5 * 7 {
		want = append(want, float32(i/7*(i%7+2)))
	}
	f := NewFactors(5, len(want))
	factors, got := make([]float32, f.Size()), make([]float32, len(want))
	f.Reduce(factors, want)
	f.Expand(got, factors)
	if diff := cmp.Diff(want, got, cmpopts.EquateApprox(1e-6, 0)); diff != "" || f.Size() != 5+7 {
		t.Errorf("%d factors:\n%s", f.Size(), diff)
	}
}

// Second moments of rank 1 come back from their factors, and vectors as they are.
func TestFactorsOfSquares(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	for _, f := range []Factors{{Rows: 5, Columns: 7}, {Rows: 35}} {
		want, got := make([]float32, 35), make([]float32, 35)
		for i := range want {
			want[i] = float32(math.Ldexp(float64(i/7), -3*(i%7)))
		}
		factors := make([]float32, f.Size())
		f.OfSquares(eng, factors, want)
		f.Squares(eng, got, factors, make([]float32, f.Size()))
		for i := range want {
			if math.Abs(float64(got[i]-want[i])) > 1e-5*float64(want[i]) {
				t.Errorf("%+v: element %d is %v, want %v", f, i, got[i], want[i])
			}
		}
	}
}
