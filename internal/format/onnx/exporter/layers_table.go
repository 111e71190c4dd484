package exporter

import (
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// piecewise exports a piecewise-linear embedding of numeric features. For each feature, it computes the fraction of
// each bin that lies below the value. It multiplies those fractions by the feature's weights, and adds a linear term.
func (l *layer) piecewise() {
	n, bins, dim, limit := shapes.Size(l.inValues[0].Shape), l.Int("bins"), l.Int("dim"), l.Float("limit")
	first := make([]float32, bins)
	for b := range first {
		first[b] = float32(b)
	}
	x := l.reshape(l.in[0], l.inner("x"), []int{n, 1, 1})
	t := l.step("Mul", "position", []string{l.step("Add", "shifted", []string{x, l.number("limit", float32(limit))}), l.number("scale", float32(float64(bins)/(2*limit)))})
	full := l.step("Clip", "full", []string{l.step("Sub", "beyond", []string{t, l.numbers("first", []int{bins}, first)}), l.number("zero", 0), l.number("one", 1)})
	slope := l.step("Reshape", "slopes", []string{l.weight("slope"), l.ints("each", n, 1, dim)})
	l.reshape(l.step("Add", "vectors", []string{l.step("MatMul", "pieces", []string{full, l.weight("weight")}), l.step("Mul", "line", []string{x, slope})}), l.out, l.shape)
}

// ensembleHead exports the output layer of an ensemble. It applies each member's own linear layer, and averages the
// results.
func (l *layer) ensembleHead() {
	members, in := l.inValues[0].Shape[0], l.inValues[0].Shape[1]
	y := l.step("MatMul", "products", []string{l.weight("weight"), l.reshape(l.in[0], l.inner("x"), []int{members, in, 1})})
	y = l.step("Add", "members", []string{l.reshape(y, l.inner("vectors"), []int{members, l.shape[0]}), l.weight("bias")})
	sum := l.step("ReduceSum", "sum", []string{y, l.ints("axes", 1)}, onnx.AttrInt("keepdims", 0))
	l.last("Div", []string{sum, l.number("count", float32(members))})
}
