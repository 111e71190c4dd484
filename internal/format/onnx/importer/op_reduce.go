package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// globalPool adds a layer that pools over all axes except the channels. As in ONNX, later nodes see the pooled axes
// with length 1.
func (o *operator) globalPool(kind string) {
	x := o.variable(0)
	f := o.layer(kind, nil, nil, x)
	if o.err != nil {
		return
	}
	shape := slices.Repeat([]int{1}, len(x.value.Shape))
	shape[0] = x.value.Shape[0]
	o.setOutputShape(f, shape)
}

// reduce converts ReduceMean, ReduceMax or ReduceSum to global pooling. The reduced axes must be the leading or the
// trailing axes of a record. A sum is computed as the mean times the number of elements.
func (o *operator) reduce() {
	x := o.input(0)
	from, to := o.reducedAxes(x)
	keep := o.int("keepdims", 1)
	if o.err != nil {
		return
	}
	shape := x.value.Shape
	terms := shapes.Size(shape[from:to])
	// Global pooling reduces all axes but the first, so arrange the data with the reduced axes last.
	switch rest := shapes.Size(shape) / terms; {
	case from == 0 && to == len(shape)-1 && x.channelsLast:
		x = x.channelsFirst()
	case to < len(shape):
		x = o.variable(0)
		x.value.Shape = []int{terms, rest}
		x = o.layer("transpose", nil, nil, x)
	case from == 1:
		x = o.variable(0)
	default:
		x = o.variable(0)
		x.value.Shape = []int{rest, terms}
	}
	kind := "global_avg_pool"
	if o.node.GetOpType() == "ReduceMax" {
		kind = "global_max_pool"
	}
	f := o.layer(kind, nil, nil, x)
	if o.node.GetOpType() == "ReduceSum" {
		f = o.scale(f, false, scalarTensor(float32(terms)))
	}
	o.setOutputShape(f, slices.Concat(shape[:from], slices.Repeat([]int{1}, flag(keep != 0)*(to-from)), shape[to:]))
}

// reducedAxes returns the half-open range of axes that the node reduces, not counting the batch axis.
func (o *operator) reducedAxes(x variable) (from, to int) {
	given := o.list("axes", 1)
	o.int("noop_with_empty_axes", 0)
	axes := fill(len(given), func(i int) int { return o.axis(given[i], x) })
	slices.Sort(axes)
	if len(axes) > 0 {
		from, to = axes[0], axes[0]+len(axes)
	}
	if len(axes) == 0 || !x.batchFirst() || from > 0 && to < len(x.value.Shape) || !slices.Equal(axes, fill(len(axes), func(i int) int { return from + i })) {
		o.failf("it reduces axes %v of %s; only the leading or the trailing axes of a record are supported", given, o.im.formatShape(o.im.batchShape(x)))
	}
	return from, to
}
