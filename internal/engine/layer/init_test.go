package layer

import (
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Weights that several threads draw are those of one draw.
func TestInitInPieces(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 3})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	s := philox.New(1, philox.Init, 0, 0, 0)
	got, want := make([]float32, 9*drawPiece+3), make([]float32, 9*drawPiece+3)
	uniform(eng, got, 0.5, s)
	if eng.Uniform(want, -0.5, 0.5, s, 0); !slices.Equal(got, want) {
		t.Error("uniform draws differ")
	}
	normal(eng, got, 0.5, s)
	if eng.Normal(want, 0, 0.5, s, 0); !slices.Equal(got, want) {
		t.Error("normal draws differ")
	}
}
