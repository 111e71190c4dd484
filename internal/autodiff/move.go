package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// This file contains the operations that only rearrange elements. Each one either reads a strided view of its input, or
// adds its input into a strided view of a zeroed output. Each of these two forms is the derivative of the other.

// view is a strided view into one record. The element with a given multi-index is at offset + Σ index[i]*strides[i],
// where index[i] is less than dims[i]. A stride of 0 broadcasts along its axis. The field size is the number of
// elements in the whole record.
type view struct {
	dims, strides []int
	offset, size  int
	// The view is traversed in pieces called runs, each of which is handled by one function call. A run covers the axes
	// from the index outer to the last axis. If the last axis is short, the field places lists the offset of every
	// element of a run.
	outer  int
	places []int
	// matrix is true if each run is the transpose of a contiguous matrix, so that the transpose kernel can copy it.
	matrix bool
}

const (
	longRun   = 16      // longRun is the smallest number of elements for which a kernel call is faster than a plain loop.
	minPlaces = 64      // minPlaces is the number of elements that are enough to amortize the cost of one function call.
	maxPlaces = 1 << 16 // maxPlaces limits the length of a view's offset table, and so its memory.
)

// newView returns a view with as few axes as possible, but at least one. It drops axes of length 1 and merges adjacent
// axes that are contiguous.
func newView(dims, strides []int, offset, size int) view {
	v := view{offset: offset, size: size}
	for i, d := range dims {
		switch last := len(v.dims) - 1; {
		case d == 1:
		case last >= 0 && v.strides[last] == d*strides[i]:
			v.dims[last], v.strides[last] = v.dims[last]*d, strides[i]
		default:
			v.dims, v.strides = append(v.dims, d), append(v.strides, strides[i])
		}
	}
	if v.dims == nil {
		v.dims, v.strides = []int{1}, []int{1}
	}
	v.outer = len(v.dims) - 1
	switch {
	case v.dims[v.outer] < longRun:
		v.listPlaces()
	// The view repeats one contiguous row, so a single function call can handle all copies of that row.
	case v.outer > 0 && v.strides[v.outer-1] == 0 && v.strides[v.outer] == 1:
		v.outer--
	}
	return v
}

// listPlaces combines the last axes of the view, so that one function call can handle them together. It builds a table
// with the offsets of their elements.
func (v *view) listPlaces() {
	v.places, v.outer = []int{0}, len(v.dims)
	for v.outer > 0 && len(v.places) < minPlaces && len(v.places)*v.dims[v.outer-1] <= maxPlaces {
		v.outer--
		inner := v.places
		for i := 1; i < v.dims[v.outer]; i++ {
			for _, at := range inner {
				v.places = append(v.places, at+i*v.strides[v.outer])
			}
		}
	}
}

// stridesOf returns the strides, in elements, of a contiguous row-major tensor of this shape.
func stridesOf(shape []int) []int {
	strides := make([]int, len(shape))
	for i := range shape {
		strides[i] = shapes.Size(shape[i+1:])
	}
	return strides
}

// broadcastView returns the view that broadcasts a tensor from the first shape to the second, larger one.
func broadcastView(shape, wide []int) view {
	strides := stridesOf(shape)
	for i, d := range shape {
		if d == 1 {
			strides[i] = 0
		}
	}
	return newView(wide, strides, 0, shapes.Size(shape))
}

// window returns the view that slices n positions from one axis of a tensor, beginning at start.
func window(shape []int, axis, start, n int) view {
	strides := stridesOf(shape)
	return newView(withAxisLength(shape, axis, n), strides, start*strides[axis], shapes.Size(shape))
}

// run is a function that copies or adds the innermost axes of a view. The slice dense holds the elements contiguously,
// and the slice strided holds them at the view's strides.
type run func(v *view, c *call, dense, strided []float32)

// each calls f for every run (a block of the view's innermost axes) in every record of the chunk. The slice dense holds
// the view's elements contiguously, and strided holds the whole records.
func (v *view) each(c *call, dense, strided []float32, f run) {
	n := len(dense) / c.rows
	for r := range c.rows {
		v.walk(c, 0, dense[r*n:][:n], strided[r*v.size+v.offset:], f)
	}
}

func (v *view) walk(c *call, axis int, dense, strided []float32, f run) {
	if axis == v.outer {
		f(v, c, dense, strided)
		return
	}
	n := len(dense) / v.dims[axis]
	for i := range v.dims[axis] {
		v.walk(c, axis+1, dense[i*n:][:n], strided[i*v.strides[axis]:], f)
	}
}

// last returns the length and the stride of the last axis.
func (v *view) last() (n, stride int) { return v.dims[len(v.dims)-1], v.strides[len(v.dims)-1] }

func (v *view) readRun(c *call, dense, strided []float32) {
	switch n, stride := v.last(); {
	case v.matrix:
		c.Transpose(dense, strided[:len(dense)], n, stride)
	case v.places != nil:
		for i, at := range v.places {
			dense[i] = strided[at]
		}
	case stride == 1:
		tile(dense, strided[:n])
	case stride == 0:
		c.Fill(dense, strided[0])
	default:
		for i := range dense {
			dense[i] = strided[i*stride]
		}
	}
}

// writeRun copies one run (a block of the view's innermost axes) from contiguous memory to its strided positions. The
// view must not broadcast, because elements would overwrite each other.
func (v *view) writeRun(_ *call, dense, strided []float32) {
	switch _, stride := v.last(); {
	case v.places != nil:
		for i, at := range v.places {
			strided[at] = dense[i]
		}
	case stride == 1:
		copy(strided, dense)
	default:
		for i, x := range dense {
			strided[i*stride] = x
		}
	}
}

func (v *view) addRun(c *call, dense, strided []float32) {
	switch n, stride := v.last(); {
	case v.places != nil:
		for i, at := range v.places {
			strided[at] += dense[i]
		}
	case stride == 1:
		c.sum.Float, c.lane[1] = strided[:n], len(dense)/n
		c.ColSumLanes(&c.sum, dense, n, c.lane[:])
	case stride == 0:
		strided[0] += float32(c.Sum(dense))
	default:
		for i, x := range dense {
			strided[i*stride] += x
		}
	}
}

// read copies the elements that the view selects from x into the contiguous slice dense.
func (v *view) read(c *call, dense, x []float32) {
	v.each(c, dense, x, (*view).readRun)
}

// sum clears y, and then adds the contiguous elements of dense to the positions that the view selects in y.
func (v *view) sum(c *call, y, dense []float32) {
	clear(y)
	if slices.Contains(v.strides, 0) {
		v.each(c, dense, y, (*view).addRun)
	} else {
		v.each(c, dense, y, (*view).writeRun)
	}
}

// gather adds an operation to the graph whose output is a strided view of the receiver.
func (a Value) gather(op string, shape []int, v view) Value {
	return a.g.add(Step{Op: op, In: []Value{a}, Shape: shape, rule: rule{
		forward:  func(c *call) { v.read(c, c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { v.sum(c, dx, c.dy) }}})
}

// scatter adds an operation to the graph that accumulates the receiver into a strided view of a zeroed output.
func (a Value) scatter(op string, shape []int, v view) Value {
	return a.g.add(Step{Op: op, In: []Value{a}, Shape: shape, rule: rule{
		forward:  func(c *call) { v.sum(c, c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { v.read(c, dx, c.dy) }}})
}

func (a Value) broadcast(shape []int) Value {
	if a.Size() == shapes.Size(shape) {
		return a.Reshape(shape...)
	}
	a = a.Reshape(extend(a.Shape, len(shape))...)
	return a.gather(OpBroadcast, shape, broadcastView(a.Shape, shape))
}

// Expand broadcasts the axes of length 1 to the given shape, which must have the same rank.
func (a Value) Expand(shape ...int) Value {
	return a.gather("Expand", shape, broadcastView(a.Shape, shape))
}

// Slice selects the half-open range [start, end) of an axis. Step.Ints records the axis, start and end.
func (a Value) Slice(axis, start, end int) Value {
	return a.gather("Slice", withAxisLength(a.Shape, axis, end-start), window(a.Shape, axis, start, end-start)).withAttributes([]int{axis, start, end})
}

// Pad adds zeros at both ends of an axis. Step.Ints records the axis and the two amounts, before and after.
func (a Value) Pad(axis, before, after int) Value {
	shape := withAxisLength(a.Shape, axis, before+a.Shape[axis]+after)
	return a.scatter("Pad", shape, window(shape, axis, before, a.Shape[axis])).withAttributes([]int{axis, before, after})
}

// Transpose permutes the axes: axis i of the result is axis order[i] of the operand. Step.Ints records the permutation.
func (a Value) Transpose(order ...int) Value {
	shape, inverse := make([]int, len(order)), make([]int, len(order))
	for i, axis := range order {
		shape[i], inverse[axis] = a.Shape[axis], i
	}
	there, back := transposing(a.Shape, order), transposing(shape, inverse)
	return a.g.add(Step{Op: "Transpose", In: []Value{a}, Shape: shape, Ints: order, rule: rule{
		forward:  func(c *call) { there.read(c, c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { back.read(c, dx, c.dy) }}})
}

func transposing(shape, order []int) view {
	var dims, strides []int
	for _, axis := range order {
		dims, strides = append(dims, shape[axis]), append(strides, stridesOf(shape)[axis])
	}
	v := newView(dims, strides, 0, shapes.Size(shape))
	if n, stride := v.last(); len(v.dims) >= 2 && (len(v.dims) == 2 || n*stride >= minPlaces) {
		if rows := len(v.dims) - 2; v.strides[rows] == 1 && v.dims[rows] == stride {
			v.outer, v.places, v.matrix = rows, nil, true
		}
	}
	return v
}

// Concat concatenates values along an axis. Their other axes must match. Step.Ints records the axis.
func Concat(axis int, in ...Value) Value {
	shape := withAxisLength(in[0].Shape, axis, 0)
	for _, v := range in {
		shape[axis] += v.Shape[axis]
	}
	views, at := map[bool][]view{}, 0 // Keep one set of views for each layout. The key is true for channels-last.
	for _, v := range in {
		views[false] = append(views[false], window(shape, axis, at, v.Shape[axis]))
		if axis == 0 {
			views[true] = append(views[true], window([]int{shapes.Size(shape[1:]), shape[0]}, 1, at, v.Shape[0]))
		}
		at += v.Shape[axis]
	}
	return in[0].g.add(Step{Op: "Concat", In: slices.Clone(in), Shape: shape, Ints: []int{axis}, rule: rule{
		forward: func(c *call) {
			for i, x := range c.x {
				views[c.last][i].each(c, x, c.y, (*view).writeRun)
			}
		},
		backward: func(c *call, i int, dx []float32) { views[c.last][i].read(c, dx, c.dy) }}})
}
