package layer

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

func patchPositionsKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "patch_positions", Class: schema.ClassLayer, Shapes: "(n, h, w) -> (1 + h * w, n)",
			Summary: "trained position embeddings for a class token and the patches of a feature map. As in DINOv2, a square grid of embeddings is " +
				"resized bicubically to fit the input. Only the input's shape is used",
			Fields: []schema.Field{schema.Integer("grid", 0, "height and width of the trained grid").AtLeast(1).AtMost(1 << 10).Needed().Nameless(), deviationField(usualDeviation)}},
		Fit: fitPatchPositions,
	}
}

func fitPatchPositions(s *Site) Fitted {
	in, ok := s.one("patch_positions")
	if ok && len(in) != 3 {
		s.Fail("", "patch_positions needs a feature map (channels, height, width), but its input has shape %s", shapes.String(in))
	}
	grid := s.Int("grid")
	if !ok || len(in) != 3 || !s.fits("patch_positions", []int{in[0], max(in[1], grid), max(in[2], grid)}, maxBroadcast) {
		return Fitted{}
	}
	n, h, w := in[0], in[1], in[2]
	weight := Param{Name: "weight", Shape: []int{1 + grid*grid, n}, Init: Init{Kind: "normal", Deviation: s.Float("deviation")}}
	table := s.operand().Parameter(weight.Shape...)
	y := table.Slice(0, 1, 1+grid*grid)
	y = table.Const(bicubic(h, grid)...).Reshape(h, grid).MatMul(y.Reshape(grid, grid*n)).Reshape(h, grid, n).Transpose(1, 0, 2)
	y = table.Const(bicubic(w, grid)...).Reshape(w, grid).MatMul(y.Reshape(grid, h*n)).Reshape(w, h, n).Transpose(1, 0, 2)
	return s.compose(autodiff.Concat(0, table.Slice(0, 0, 1), y.Reshape(h*w, n)), weight)
}

// bicubic returns the matrix, of shape (to, from), that resizes an axis by bicubic interpolation. It matches PyTorch's
// interpolate with align_corners and antialias turned off.
func bicubic(to, from int) []float64 {
	matrix := make([]float64, to*from)
	for i := range to {
		center := float64((2*i+1)*from-to) / float64(2*to)
		first := int(math.Floor(center)) - 1
		for j := first; j < first+4; j++ {
			matrix[i*from+min(max(j, 0), from-1)] += cubic(math.Abs(center - float64(j)))
		}
	}
	return matrix
}

// cubic evaluates Keys' cubic convolution kernel with a = -0.75 at a distance x between 0 and 2.
func cubic(x float64) float64 {
	if x <= 1 {
		return float64((float64(1.25*x)-2.25)*x*x) + 1
	}
	return float64(-0.75 * (x - 1) * (x - 2) * (x - 2))
}
