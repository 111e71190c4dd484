package training

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
)

func TestSkewAlignsTheLargestParameters(t *testing.T) {
	p := &graph.Plan{}
	for j, size := range []int{77, 4096, 64, 3, 256} {
		prm := graph.Param{DenseAt: p.Dense}
		prm.Shape = []int{size}
		p.Params, p.Order, p.Dense = append(p.Params, prm), append(p.Order, j), p.Dense+size
	}
	if got := skew(p); got != 3 {
		t.Errorf("skew %d, want 3: the second parameter then begins at element 80", got)
	}
}
