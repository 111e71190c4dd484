package importer

import (
	"math"
	"slices"
)

// slice converts a Slice node, with one slice layer per axis. A step greater than 1 is supported only for image axes,
// and becomes a strided max pool with a 1×1 window.
func (o *operator) slice() {
	x := o.orderedInput(0)
	if x.merged != nil {
		// The batch axis was merged with another axis, which Slice does not support. Calling o.variable records the
		// error.
		x = o.variable(0)
	}
	batch := o.im.batchShape(x)
	step := []int{1, 1}
	o.allowDynamic = true // Allow bounds that depend on the batch size for now. The loop below checks them for each axis.
	starts, ends := o.list("starts", 1), o.list("ends", 2)
	for i, c := range o.sliceRanges(batch, starts, ends) {
		whole := c.from == 0 && c.to == batch[c.axis]
		// A slice of a dynamic batch axis must keep all records, whatever the batch size.
		if c.axis == x.batchAxis && o.im.dynamicBatch {
			whole = whole && starts[i] == 0 && (ends[i] >= math.MaxInt32 || o.isDynamic(2, i))
		}
		switch {
		case o.isDynamic(1, i) || o.isDynamic(2, i) && c.axis != x.batchAxis || o.isDynamic(3, i) || o.isDynamic(4, i):
			o.failf("its bounds depend on the batch size")
		case c.from >= c.to:
			o.failf("it takes no elements of axis %d", c.axis)
		case whole && c.step == 1:
		case c.axis == x.batchAxis:
			o.failf("slicing the batch axis is not supported")
		default:
			if !whole {
				x = o.sliceAxis(x, o.im.recordAxis(x, c.axis), c.from, c.to)
			}
			if c.step > 1 && (len(batch) != 4 || c.axis < 2 || x.batchAxis != 0) {
				o.failf("it takes a step of %d along axis %d; steps are supported only for the height and width of images", c.step, c.axis)
			} else if c.step > 1 {
				step[c.axis-2] = c.step
			}
		}
	}
	if !slices.Equal(step, []int{1, 1}) {
		x = o.layer("max_pool", map[string]any{"size": int64(1), "stride": pairField(step)}, nil, x)
	}
	if o.err == nil {
		o.setOutput(x)
	}
}

// sliceAxis selects the range [from, to) of one axis of a record. If that is the last time step of a recurrent layer,
// it reconfigures that layer instead of adding a slice layer.
func (o *operator) sliceAxis(x variable, axis, from, to int) variable {
	if x.states && x.exclusive && !x.channelsLast && axis == 0 && x.value.Shape[0] == x.layerShape[0] && from == x.layerShape[0]-1 {
		return o.lastState(x)
	}
	fields := map[string]any{}
	setUnless(fields, "start", int64(from), int64(0))
	if o.err == nil && to < x.value.Shape[axis] {
		fields["end"] = int64(to)
	}
	setUnless(fields, "axis", int64(axis), int64(0))
	out := o.layer("slice", fields, nil, x)
	out.batchAxis = x.batchAxis
	return out
}

// pieces is a value that is split along an axis into parts of the given sizes.
type pieces struct {
	x     variable
	axis  int
	sizes []int
}

// split converts a Split node, with one slice layer for each output that is used.
func (o *operator) split() {
	outputs := o.node.GetOutput()
	o.want("num_outputs", len(outputs))
	p := o.pieces(o.list("split", 1), len(outputs))
	for i, name := range outputs {
		if o.err == nil && o.im.uses[name] > 0 {
			o.im.define(name, o.part(p, i))
		}
	}
}

// splitToSequence records how a SplitToSequence node divides its input. The layers are added later, by the SequenceAt
// nodes that select the parts.
func (o *operator) splitToSequence() {
	o.want("keepdims", 1)
	sizes := o.intsInput(1)
	// A scalar gives the size of every part. Only the last part may be smaller.
	if o.err == nil && len(o.constant(1).Shape) == 0 {
		x := o.variable(0)
		axis := o.axis(int(o.attributes["axis"].GetI()), x)
		if o.err != nil || sizes[0] < 1 {
			o.failf("splitting %s into pieces of sizes %v is not supported", o.im.formatShape(o.im.batchShape(x)), sizes)
			return
		}
		n := x.value.Shape[axis]
		sizes = fill((n-1)/sizes[0]+1, func(i int) int { return min(sizes[0], n-i*sizes[0]) })
	}
	o.im.sequences[o.node.GetOutput()[0]] = o.pieces(sizes, len(sizes))
}

func (o *operator) sequenceAt() {
	p, ok := o.im.sequences[o.node.GetInput()[0]]
	i := o.intInput(1)
	if o.err == nil && (!ok || i < 0 || i >= len(p.sizes)) {
		o.failf("it reads element %d of a sequence, but the sequence has only the elements of sizes %v", i, p.sizes)
	}
	if o.err == nil {
		o.setOutput(o.part(p, i))
	}
}

// pieces describes a split of the node's first input into the given number of parts. If no sizes are given, the parts
// have equal size, except that the last may be smaller.
func (o *operator) pieces(sizes []int, count int) pieces {
	x := o.variable(0)
	x.exclusive = false // Several parts use this value, so none of them may modify the layer that computes it.
	p := pieces{x: x, axis: o.axis(o.int("axis", 0), x), sizes: sizes}
	if o.err != nil {
		return p
	}
	n, sum := x.value.Shape[p.axis], 0
	if sizes == nil {
		each := (n + count - 1) / count
		p.sizes = fill(count, func(i int) int { return min(each, n-i*each) })
	}
	for _, size := range p.sizes {
		sum += max(size, 0)
	}
	if len(p.sizes) != count || sum != n || slices.Min(p.sizes) < 1 {
		o.failf("%d elements cannot be split into pieces of sizes %v", n, p.sizes)
	}
	return p
}

// part adds a slice layer that extracts the i-th part of a split.
func (o *operator) part(p pieces, i int) variable {
	from := 0
	for _, size := range p.sizes[:i] {
		from += size
	}
	return o.sliceAxis(p.x, p.axis, from, from+p.sizes[i])
}
