package importer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// An operator that only changes the shape of a record adds no layer at first: the next one sees
// its input in the new shape, and importer.reshape adds a layer if that one needs it.

// setOutputShape sets the output to f, whose records now have another shape.
func (o *operator) setOutputShape(f variable, shape []int) {
	f.value.Shape, f.merged, f.batchAxis = shape, nil, 0
	o.setOutput(f)
}

// batchShape returns the shape of f in the file, with the batch axis.
func (im *importer) batchShape(f variable) []int {
	if f.merged != nil {
		return f.merged
	}
	return slices.Insert(slices.Clone(f.value.Shape), f.batchAxis, im.batchSize)
}

// formatShape returns the shape of a batch for messages, with N for any number of records.
func (im *importer) formatShape(shape []int) string {
	words := fill(len(shape), func(i int) string { return strconv.Itoa(shape[i]) })
	if len(shape) > 0 && shape[0] == symbolicBatch && im.dynamicBatch {
		words[0] = "N"
	}
	return "(" + strings.Join(words, ", ") + ")"
}

// setBatchShape sets the output to f in a shape that includes the batch axis. If that axis
// is no longer the first, a later operator must restore it.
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
		o.setOutputShape(x, o.newShape(append([]int{1}, x.value.Shape...), shape)[1:]) // the file only runs with one record
		return
	}
	out := o.newShape(batch, shape)
	switch {
	case o.err != nil:
	case o.im.dynamicBatch && !o.followsBatch(shape, out):
		o.failf("its shape %v does not fit every batch size of %s", shape, o.im.formatShape(batch))
	case shapes.Size(x.value.Shape[:x.batchAxis]) == 1: // the records come first, whatever axes of 1 are before them
		o.setBatchShape(x, out)
	case len(out) > x.batchAxis && slices.Equal(out[:x.batchAxis+1], batch[:x.batchAxis+1]): // the batch axis keeps its place
		x.value.Shape = slices.Delete(out, x.batchAxis, x.batchAxis+1)
		o.setOutput(x)
	default:
		o.failf("its shape %v merges the records of %s with other axes", shape, o.im.formatShape(batch))
	}
}

// followsBatch reports whether exactly one axis of out grows with a dynamic batch size, and no
// other could be mistaken for the batch axis. shape is the input that out was computed from.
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

// newShape returns the shape that Reshape makes of old: 0 keeps an axis, -1 follows from the
// others.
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
			o.failf("its shape %v is not one of %s", shape, o.im.formatShape(old))
			return old
		default:
			product *= d
		}
	}
	if free >= 0 {
		out[free] = shapes.Size(old) / product
	}
	if shapes.Size(out) != shapes.Size(old) {
		o.failf("its shape %v is not one of %s", shape, o.im.formatShape(old))
		return old
	}
	return out
}

func (o *operator) squeeze(add bool) {
	const records = -1 // stands for the batch axis, which is none of 1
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
		o.variable(0) // which says what is wrong
		return
	case dropsBatch:
		o.failf("it removes the batch axis of %s", o.im.formatShape(batch))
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

// restoreBatchAxis lets an operator that broadcasts from the last axis read a value whose batch
// axis of length 1 was squeezed or reshaped away: the whole value is then the record.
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

// squeezed adds axes of length 1, or removes them: the given ones, or all if none are given.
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
			o.failf("its axes are %v of %v", axes, shape)
			return shape
		}
		at[a] = true
	}
	var out []int
	next := 0 // axis of shape
	for i := range rank {
		switch {
		case add && at[i]:
			out = append(out, 1)
			continue
		case !at[i]:
			out = append(out, shape[next])
		case shape[next] != 1:
			o.failf("axis %d of %v is not 1", i, shape)
		}
		next++
	}
	return out
}

// axis converts an axis of a batch to one of a record.
func (o *operator) axis(axis int, x variable) int {
	rank := len(x.value.Shape) + 1
	if axis < 0 {
		axis += rank
	}
	if o.err == nil && (axis < 1 || axis >= rank) {
		o.failf("its axis %d is not one of a record", axis)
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

// tile repeats axes by concatenating a value with itself.
func (o *operator) tile() {
	x, times := o.variable(0), o.intsInput(1)
	if o.err == nil && (len(times) != len(x.value.Shape)+1 || times[0] != 1 || slices.Min(times) < 1 || slices.Max(times) > 64) {
		o.failf("it repeats the axes of %s %v times", o.im.formatShape(o.im.batchShape(x)), times)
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

// gather reads an embedding, selects a column of the tokens for one, takes one index of an
// axis, or only changes the shape.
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
	case axis == 0 && len(x.merged) == 1 && slices.Equal(indices, fill(x.merged[0], func(i int) int { return i })):
		o.setBatchShape(x, shape)
	case x.value.Tokens > 0 && x.layer < 0 && x.batchFirst() && len(x.value.Shape) == 1 && len(x.layerShape) == 1 && axis == 1 && len(indices) == 1 && len(shape) == 0 && indices[0] >= 0:
		x.column = indices[0]
		o.setOutput(x)
	case x.merged == nil && axis != x.batchAxis && axis >= 0 && axis <= len(x.value.Shape) && len(indices) == 1 && len(shape) == 0:
		o.selectIndex(x, o.im.recordAxis(x, axis), indices[0])
	default:
		o.failf("it must read a table of vectors, or one index of an axis")
	}
}

// selectIndex takes one index of an axis and drops the axis.
func (o *operator) selectIndex(x variable, axis, at int) {
	n := x.value.Shape[axis]
	if at < 0 {
		at += n
	}
	if at < 0 || at >= n {
		o.failf("it takes index %d of %d", at, n)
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
		o.failf("only rows of a table of vectors are gathered, by the tokens")
		return
	}
	fields := map[string]any{"dim": int64(table.Shape[1])}
	setUnless(fields, "column", int64(x.column), int64(-1))
	f := o.layer("embedding", fields, []onnx.Tensor{o.weight(0, "weight")}, x)
	f.batchAxis = x.batchAxis
	o.setOutput(f)
}
