package importer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Reshapes are lazy. An operator that only changes a record's shape adds no layer, and just records the new shape.
// importer.reshape adds a layer later if a consumer needs it.

// setOutputShape defines the node's output as the given variable with a new per-record shape. The reshape is applied
// lazily.
func (o *operator) setOutputShape(f variable, shape []int) {
	f.value.Shape, f.merged, f.batchAxis = shape, nil, 0
	o.setOutput(f)
}

// batchShape returns the variable's shape as the ONNX file sees it, including the batch axis.
func (im *importer) batchShape(f variable) []int {
	if f.merged != nil {
		return f.merged
	}
	return slices.Insert(slices.Clone(f.value.Shape), f.batchAxis, im.batchSize)
}

// formatShape formats a shape for error messages. It shows a dynamic batch size as N.
func (im *importer) formatShape(shape []int) string {
	words := fill(len(shape), func(i int) string { return strconv.Itoa(shape[i]) })
	if len(shape) > 0 && shape[0] == symbolicBatch && im.dynamicBatch {
		words[0] = "N"
	}
	return "(" + strings.Join(words, ", ") + ")"
}

// setBatchShape defines the node's output as the given variable with a new shape that includes the batch axis. If the
// new shape does not begin with the batch size, a later operator must restore the batch axis.
func (o *operator) setBatchShape(f variable, shape []int) {
	if len(shape) > 0 && shape[0] == o.im.batchSize {
		o.setOutputShape(f, shape[1:])
		return
	}
	f.merged, f.batchAxis = append([]int{}, shape...), 0
	o.setOutput(f)
}

func (o *operator) shape() {
	x := o.input(0)
	batch := o.im.batchShape(x)
	first := clamp(int(o.attributes["start"].GetI()), len(batch))
	t, name := o.shapeOf(batch), o.node.GetOutput()[0]
	o.im.constant[name] = t
	o.im.markDynamic(name, fill(len(t.I64), func(i int) bool {
		return o.im.dynamicBatch && (first+i == x.batchAxis || x.merged != nil) && t.I64[i]%symbolicBatch == 0
	}))
}

func (o *operator) flatten() {
	o.want("axis", 1)
	x := o.variable(0)
	o.setOutputShape(x, []int{shapes.Size(x.value.Shape)})
}

func (o *operator) reshape() {
	o.allowDynamic = true
	x, shape := o.orderedInput(0), o.list("shape", 1)
	if o.err != nil {
		return
	}
	batch := o.im.batchShape(x)
	if o.im.dynamicBatch && len(shape) > 0 && shape[0] == 1 && x.batchFirst() && shapes.Size(shape) == shapes.Size(x.value.Shape) {
		// This shape hard-codes a batch size of 1, so apply it to each record.
		o.setOutputShape(x, o.newShape(append([]int{1}, x.value.Shape...), shape)[1:])
		return
	}
	out := o.newShape(batch, shape)
	switch {
	case o.err != nil:
	case o.im.dynamicBatch && !o.followsBatch(shape, out):
		o.failf("its target shape %v works only for some batch sizes, but its input %s has a variable batch size", shape, o.im.formatShape(batch))
	// Only axes of length 1 precede the batch axis, so the data is in batch-first order.
	case shapes.Size(x.value.Shape[:x.batchAxis]) == 1:
		o.setBatchShape(x, out)
	// The reshape affects only the axes after the batch axis.
	case len(out) > x.batchAxis && slices.Equal(out[:x.batchAxis+1], batch[:x.batchAxis+1]):
		x.value.Shape = slices.Delete(out, x.batchAxis, x.batchAxis+1)
		o.setOutput(x)
	default:
		o.failf("reshaping to %v would merge the batch axis of its input %s with other axes, which is not supported", shape, o.im.formatShape(batch))
	}
}

// followsBatch reports whether a Reshape is valid for every batch size. Exactly one output axis must grow with the
// batch size, and no other axis may be mistaken for the batch axis. The first argument is the shape that the Reshape
// requests. The second is that shape after its entries 0 and -1 have been resolved.
func (o *operator) followsBatch(shape, out []int) bool {
	x, growing := o.input(0), 0
	for i, d := range shape {
		copied := d == 0 && (i == x.batchAxis || x.merged != nil) && out[i]%symbolicBatch == 0
		switch {
		case copied || o.isDynamic(1, i):
			growing++
		case d != -1 && out[i] == symbolicBatch && (i == 0 || i == x.batchAxis):
			return false
		}
	}
	if free := slices.Index(shape, -1); free >= 0 {
		return growing == 0 || growing == 1 && (out[free] != symbolicBatch || free != 0 && free != x.batchAxis)
	}
	return growing == 1
}

// newShape resolves the requested shape of a Reshape, given the old shape. A length of 0 keeps the old length, and -1
// is inferred from the other axes.
func (o *operator) newShape(old, shape []int) []int {
	out, free, product := slices.Clone(shape), -1, 1
	if o.int("allowzero", 0) == 1 && slices.Contains(shape, 0) {
		o.failf("its shape %v has no elements", shape)
		return old
	}
	for i, d := range out {
		if d == 0 && i < len(old) {
			out[i] = old[i]
			d = old[i]
		}
		switch {
		case d == -1 && free < 0:
			free = i
		case d < 1 || d > maxRecord || product > maxRecord/d:
			o.failf("its target shape %v does not fit an input of shape %s", shape, o.im.formatShape(old))
			return old
		default:
			product *= d
		}
	}
	if free >= 0 {
		out[free] = shapes.Size(old) / product
	}
	if shapes.Size(out) != shapes.Size(old) {
		o.failf("its target shape %v does not fit an input of shape %s", shape, o.im.formatShape(old))
		return old
	}
	return out
}

func (o *operator) squeeze(add bool) {
	const records = -1 // This placeholder tracks the position of the batch axis. It is not 1, so it is never squeezed.
	x, axes := o.orderedInput(0), o.list("axes", 1)
	if o.err != nil {
		return
	}
	batch := o.im.batchShape(x)
	dropsBatch := !add && (slices.Contains(axes, x.batchAxis) || slices.Contains(axes, x.batchAxis-len(batch)) || len(axes) == 0 && o.im.batchSize == 1)
	switch {
	case o.im.batchSize == 1 && (dropsBatch || x.merged != nil):
		o.setBatchShape(x, o.squeezed(batch, axes, add))
		return
	case x.merged != nil:
		// The batch axis was merged with another axis, which this operator does not support. Calling o.variable records
		// the error.
		o.variable(0)
		return
	case dropsBatch:
		o.failf("it removes the batch axis of %s, which is not supported", o.im.formatShape(batch))
		return
	}
	shape := o.squeezed(slices.Insert(slices.Clone(x.value.Shape), x.batchAxis, records), axes, add)
	if o.err != nil {
		return
	}
	x.batchAxis = slices.Index(shape, records)
	x.value.Shape = slices.Delete(shape, x.batchAxis, x.batchAxis+1)
	o.setOutput(x)
}

// restoreBatchAxis lets a node read a value whose batch axis of length 1 was squeezed or reshaped away. If the node
// combines that value with a constant, and aligns their shapes at the last axis, the whole value can be treated as one
// record.
func (o *operator) restoreBatchAxis() {
	in := o.node.GetInput()
	if o.im.batchSize != 1 || len(in) != 2 || o.attributes["axis"] != nil || !slices.Contains([]string{"MatMul", "Add", "Sub", "Mul", "Div"}, o.node.GetOpType()) {
		return
	}
	for i, name := range in {
		x := o.im.variables[name]
		t, known := o.im.constant[in[1-i]]
		o.unbatched = o.unbatched || x.merged != nil && known && (len(t.Shape) <= len(x.merged) || o.node.GetOpType() == "MatMul")
	}
}

// squeezed returns the shape after a Squeeze of the given axes, or after an Unsqueeze if the last argument is true. A
// Squeeze without axes removes all axes of length 1.
func (o *operator) squeezed(shape, axes []int, add bool) []int {
	if len(axes) == 0 && !add {
		return slices.DeleteFunc(slices.Clone(shape), func(d int) bool { return d == 1 })
	}
	rank := len(shape)
	if add {
		rank += len(axes)
	}
	at := map[int]bool{}
	for _, a := range axes {
		if a < 0 {
			a += rank
		}
		if a < 0 || a >= rank || at[a] {
			o.failf("its axes %v are repeated or out of range for the shape %v", axes, shape)
			return shape
		}
		at[a] = true
	}
	var out []int
	next := 0 // next is the index of the next unconsumed axis of the input shape.
	for i := range rank {
		switch {
		case add && at[i]:
			out = append(out, 1)
			continue
		case !at[i]:
			out = append(out, shape[next])
		case shape[next] != 1:
			o.failf("axis %d of %v cannot be squeezed, because its length is not 1", i, shape)
		}
		next++
	}
	return out
}

// axis converts an ONNX axis, which counts the batch axis and may be negative, to an axis of a record.
func (o *operator) axis(axis int, x variable) int {
	rank := len(x.value.Shape) + 1
	if axis < 0 {
		axis += rank
	}
	if o.err == nil && (axis < 1 || axis >= rank) {
		o.failf("its axis %d is the batch axis or out of range", axis)
	}
	return max(axis-1, 0)
}

func (o *operator) concat() {
	in := fill(len(o.node.GetInput()), o.variable)
	if len(in) == 0 {
		o.failf("it has no inputs")
		return
	}
	axis := o.axis(o.int("axis", 0), in[0])
	if len(in) == 1 {
		o.setOutput(in[0])
		return
	}
	fields := map[string]any{}
	setUnless(fields, "axis", int64(axis), int64(0))
	o.emit("concat", fields, nil, in...)
}

// tile converts a Tile node, by concatenating the input with itself along each repeated axis.
func (o *operator) tile() {
	x, times := o.variable(0), o.intsInput(1)
	if o.err == nil && (len(times) != len(x.value.Shape)+1 || times[0] != 1 || slices.Min(times) < 1 || slices.Max(times) > 64) {
		o.failf("repeating the axes of %s %v times is not supported", o.im.formatShape(o.im.batchShape(x)), times)
	}
	for axis := 1; o.err == nil && axis < len(times); axis++ {
		if times[axis] > 1 {
			fields := map[string]any{}
			setUnless(fields, "axis", int64(axis-1), int64(0))
			x = o.layer("concat", fields, nil, slices.Repeat([]variable{x}, times[axis])...)
		}
	}
	if o.err == nil {
		o.setOutput(x)
	}
}

// gather converts a Gather node. Depending on its inputs, it is an embedding lookup, a selection of one token column
// for an embedding, a selection of one index along an axis, or just a reshape.
func (o *operator) gather() {
	axis := o.int("axis", 0)
	if !o.has(0) || !o.has(1) {
		o.failf("it needs two inputs")
		return
	}
	if table, known := o.im.constant[o.node.GetInput()[0]]; known {
		o.embedding(table, axis)
		return
	}
	x := o.orderedInput(0)
	o.allowDynamic = x.merged != nil
	indices := o.intsInput(1)
	shape := o.constant(1).Shape
	if rank := len(x.value.Shape) + 1; axis < 0 {
		axis += rank
	}
	switch {
	case o.err != nil:
	// Selecting every element of a flattened value in order is just a reshape.
	case axis == 0 && len(x.merged) == 1 && slices.Equal(indices, fill(x.merged[0], func(i int) int { return i })):
		o.setBatchShape(x, shape)
	// Selecting one column of the token input needs no layer, because the embedding has a setting for the column.
	case x.value.Tokens > 0 && x.layer < 0 && x.batchFirst() && len(x.value.Shape) == 1 && len(x.layerShape) == 1 && axis == 1 && len(indices) == 1 && len(shape) == 0 && indices[0] >= 0:
		x.column = indices[0]
		o.setOutput(x)
	case x.merged == nil && axis != x.batchAxis && axis >= 0 && axis <= len(x.value.Shape) && len(indices) == 1 && len(shape) == 0:
		o.selectIndex(x, o.im.recordAxis(x, axis), indices[0])
	default:
		o.failf("lockstep supports this operator only as an embedding lookup, or to select a single index")
	}
}

// selectIndex selects one index along an axis of a record, and removes that axis.
func (o *operator) selectIndex(x variable, axis, at int) {
	n := x.value.Shape[axis]
	if at < 0 {
		at += n
	}
	if at < 0 || at >= n {
		o.failf("index %d is out of range for an axis of length %d", at, n)
		return
	}
	if n > 1 {
		x = o.sliceAxis(x, axis, at, at+1)
	}
	if o.err == nil {
		x.value.Shape = slices.Delete(slices.Clone(x.value.Shape), axis, axis+1)
		if axis < x.batchAxis {
			x.batchAxis--
		}
		o.setOutput(x)
	}
}

func (o *operator) embedding(table onnx.Tensor, axis int) {
	x, ok := o.im.variables[o.node.GetInput()[1]]
	if !ok || x.merged != nil || x.channelsLast || axis != 0 || len(table.Shape) != 2 {
		o.failf("only a lookup of embedding rows by token ID is supported")
		return
	}
	fields := map[string]any{"dim": int64(table.Shape[1])}
	setUnless(fields, "column", int64(x.column), int64(-1))
	f := o.layer("embedding", fields, []onnx.Tensor{o.weight(0, "weight")}, x)
	f.batchAxis = x.batchAxis
	o.setOutput(f)
}
