package onnx

import (
	"slices"
	"strconv"
	"strings"
)

// An operator that only changes the shape of a record adds no layer at first: the next one sees
// its input in the new shape, and importer.reshape adds a layer if that one needs it.

// seen sets the output to f, whose records now have another shape.
func (o *operator) seen(f flow, shape []int) {
	f.value.Shape, f.merged, f.at = shape, nil, 0
	o.gives(f)
}

// batch returns the shape of f in the file, with the axis of the records.
func (im *importer) batch(f flow) []int {
	if f.merged != nil {
		return f.merged
	}
	return slices.Insert(slices.Clone(f.value.Shape), f.at, im.records)
}

// shown returns the shape of a batch for messages, with N for any number of records.
func (im *importer) shown(shape []int) string {
	words := fill(len(shape), func(i int) string { return strconv.Itoa(shape[i]) })
	if len(shape) > 0 && shape[0] == symbolicBatch && im.dynamicBatch {
		words[0] = "N"
	}
	return "(" + strings.Join(words, ", ") + ")"
}

// batched sets the output to f in a shape that includes the axis of the records. If that axis
// is no longer the first, a later operator must restore it.
func (o *operator) batched(f flow, shape []int) {
	if len(shape) > 0 && shape[0] == o.im.records {
		o.seen(f, shape[1:])
		return
	}
	f.merged, f.at = append([]int{}, shape...), 0
	o.gives(f)
}

func (o *operator) shape() {
	x := o.input(0)
	batch := o.im.batch(x)
	first := clamp(int(o.attributes["start"].GetI()), len(batch))
	t, name := o.shapeOf(batch), o.node.GetOutput()[0]
	o.im.constant[name] = t
	o.im.markDynamic(name, fill(len(t.I64), func(i int) bool {
		return o.im.dynamicBatch && (first+i == x.at || x.merged != nil) && t.I64[i]%symbolicBatch == 0
	}))
}

func (o *operator) flatten() {
	o.want("axis", 1)
	x := o.flow(0)
	o.seen(x, []int{size(x.value.Shape)})
}

func (o *operator) reshape() {
	o.allowDynamic = true
	x, shape := o.any(0), o.list("shape", 1)
	if o.err != nil {
		return
	}
	batch := o.im.batch(x)
	if o.im.dynamicBatch && len(shape) > 0 && shape[0] == 1 && x.batchFirst() && size(shape) == size(x.value.Shape) {
		o.seen(x, o.newShape(append([]int{1}, x.value.Shape...), shape)[1:]) // the file only runs with one record
		return
	}
	out := o.newShape(batch, shape)
	switch {
	case o.err != nil:
	case o.im.dynamicBatch && !o.followsBatch(shape, out):
		o.failf("its shape %v does not fit every batch size of %s", shape, o.im.shown(batch))
	case size(x.value.Shape[:x.at]) == 1: // the records come first, whatever axes of 1 are before them
		o.batched(x, out)
	case len(out) > x.at && slices.Equal(out[:x.at+1], batch[:x.at+1]): // the axis of the records keeps its place
		x.value.Shape = slices.Delete(out, x.at, x.at+1)
		o.gives(x)
	default:
		o.failf("its shape %v merges the records of %s with other axes", shape, o.im.shown(batch))
	}
}

// followsBatch reports whether exactly one axis of out grows with a dynamic batch size, and no
// other could be mistaken for the batch axis. shape is the input that out was computed from.
func (o *operator) followsBatch(shape, out []int) bool {
	x, growing := o.input(0), 0
	for i, d := range shape {
		copied := d == 0 && (i == x.at || x.merged != nil) && out[i]%symbolicBatch == 0
		switch {
		case copied || o.isDynamic(1, i):
			growing++
		case d != -1 && out[i] == symbolicBatch && (i == 0 || i == x.at):
			return false
		}
	}
	if free := slices.Index(shape, -1); free >= 0 {
		return growing == 0 || growing == 1 && (out[free] != symbolicBatch || free != 0 && free != x.at)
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
			o.failf("its shape %v is not one of %s", shape, o.im.shown(old))
			return old
		default:
			product *= d
		}
	}
	if free >= 0 {
		out[free] = size(old) / product
	}
	if size(out) != size(old) {
		o.failf("its shape %v is not one of %s", shape, o.im.shown(old))
		return old
	}
	return out
}

func (o *operator) squeeze(add bool) {
	const records = -1 // stands for the axis of the records, which is none of 1
	x, axes := o.any(0), o.list("axes", 1)
	if o.err != nil {
		return
	}
	batch := o.im.batch(x)
	dropsBatch := !add && (slices.Contains(axes, x.at) || slices.Contains(axes, x.at-len(batch)) || len(axes) == 0 && o.im.records == 1)
	switch {
	case o.im.records == 1 && (dropsBatch || x.merged != nil):
		o.batched(x, o.squeezed(batch, axes, add))
		return
	case x.merged != nil:
		o.flow(0) // which says what is wrong
		return
	case dropsBatch:
		o.failf("it removes the batch axis of %s", o.im.shown(batch))
		return
	}
	shape := o.squeezed(slices.Insert(slices.Clone(x.value.Shape), x.at, records), axes, add)
	if o.err != nil {
		return
	}
	x.at = slices.Index(shape, records)
	x.value.Shape = slices.Delete(shape, x.at, x.at+1)
	o.gives(x)
}

// restoreBatchAxis lets an operator that broadcasts from the last axis read a value whose batch
// axis of length 1 was squeezed or reshaped away: the whole value is then the record.
func (o *operator) restoreBatchAxis() {
	in := o.node.GetInput()
	if o.im.records != 1 || len(in) != 2 || o.attributes["axis"] != nil || !slices.Contains([]string{"MatMul", "Add", "Sub", "Mul", "Div"}, o.node.GetOpType()) {
		return
	}
	for i, name := range in {
		x := o.im.flows[name]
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
func (o *operator) axis(axis int, x flow) int {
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
	in := fill(len(o.node.GetInput()), o.flow)
	if len(in) == 0 {
		o.failf("it has no inputs")
		return
	}
	axis := o.axis(o.int("axis", 0), in[0])
	if len(in) == 1 {
		o.gives(in[0])
		return
	}
	fields := map[string]any{}
	setUnless(fields, "axis", int64(axis), int64(0))
	o.is("concat", fields, nil, in...)
}

// tile repeats axes by concatenating a value with itself.
func (o *operator) tile() {
	x, times := o.flow(0), o.numbers(1)
	if o.err == nil && (len(times) != len(x.value.Shape)+1 || times[0] != 1 || slices.Min(times) < 1 || slices.Max(times) > 64) {
		o.failf("it repeats the axes of %s %v times", o.im.shown(o.im.batch(x)), times)
	}
	for axis := 1; o.err == nil && axis < len(times); axis++ {
		if times[axis] > 1 {
			fields := map[string]any{}
			setUnless(fields, "axis", int64(axis-1), int64(0))
			x = o.layer("concat", fields, nil, slices.Repeat([]flow{x}, times[axis])...)
		}
	}
	if o.err == nil {
		o.gives(x)
	}
}

// gather reads an embedding, selects a column of the tokens for one, takes one place of an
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
	x := o.any(0)
	o.allowDynamic = x.merged != nil
	places := o.numbers(1)
	shape := o.constant(1).Shape
	if rank := len(x.value.Shape) + 1; axis < 0 {
		axis += rank
	}
	switch {
	case o.err != nil:
	case axis == 0 && len(x.merged) == 1 && slices.Equal(places, fill(x.merged[0], func(i int) int { return i })):
		o.batched(x, shape)
	case x.value.Tokens > 0 && x.layer < 0 && x.batchFirst() && len(x.value.Shape) == 1 && len(x.given) == 1 && axis == 1 && len(places) == 1 && len(shape) == 0 && places[0] >= 0:
		x.column = places[0]
		o.gives(x)
	case x.merged == nil && axis != x.at && axis >= 0 && axis <= len(x.value.Shape) && len(places) == 1 && len(shape) == 0:
		o.place(x, o.im.recordAxis(x, axis), places[0])
	default:
		o.failf("it must read a table of vectors, or one place of an axis")
	}
}

// place takes one place of an axis and drops the axis.
func (o *operator) place(x flow, axis, at int) {
	n := x.value.Shape[axis]
	if at < 0 {
		at += n
	}
	if at < 0 || at >= n {
		o.failf("it takes place %d of %d", at, n)
		return
	}
	if n > 1 {
		x = o.piece(x, axis, at, at+1)
	}
	if o.err == nil {
		x.value.Shape = slices.Delete(slices.Clone(x.value.Shape), axis, axis+1)
		if axis < x.at {
			x.at--
		}
		o.gives(x)
	}
}

func (o *operator) embedding(table Tensor, axis int) {
	x, ok := o.im.flows[o.node.GetInput()[1]]
	if !ok || x.merged != nil || x.last || axis != 0 || len(table.Shape) != 2 {
		o.failf("only rows of a table of vectors are gathered, by the tokens")
		return
	}
	fields := map[string]any{"dim": int64(table.Shape[1])}
	setUnless(fields, "column", int64(x.column), int64(-1))
	f := o.layer("embedding", fields, []Tensor{o.weight(0, "weight")}, x)
	f.at = x.at
	o.gives(f)
}
