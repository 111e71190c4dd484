package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// The operations of this file move elements. Each reads a strided view of its input, or adds its
// input to a view of zeros; the one is the derivative of the other.

// view selects elements of a record that has size elements: those at offset + Σ index[i]*strides[i],
// for all indices within dims. A stride of 0 repeats elements.
type view struct {
	dims, strides []int
	offset, size  int
	// A run handles the axes from outer on at once. If the last axis is short, places holds the
	// positions of all elements of a run.
	outer  int
	places []int
	matrix bool // a run is the transpose of a contiguous matrix
}

const (
	longRun   = 16      // the length from which a kernel is faster than a loop
	minPlaces = 64      // a run of this length hides the cost of its call
	maxPlaces = 1 << 16 // bounds the memory of a view
)

// newView returns a view with as few axes as possible, at least one.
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
	case v.outer > 0 && v.strides[v.outer-1] == 0 && v.strides[v.outer] == 1: // a repeated row
		v.outer--
	}
	return v
}

// listPlaces joins the last axes into one run.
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

// stridesOf returns the distance between neighbors along each axis of a shape.
func stridesOf(shape []int) []int {
	strides := make([]int, len(shape))
	for i := range shape {
		strides[i] = shapes.Size(shape[i+1:])
	}
	return strides
}

// repeating returns the view of a shape that repeats its axes of length 1 to those of wide.
func repeating(shape, wide []int) view {
	strides := stridesOf(shape)
	for i, d := range shape {
		if d == 1 {
			strides[i] = 0
		}
	}
	return newView(wide, strides, 0, shapes.Size(shape))
}

// window returns the view of n positions of one axis of a shape.
func window(shape []int, axis, start, n int) view {
	strides := stridesOf(shape)
	return newView(with(shape, axis, n), strides, start*strides[axis], shapes.Size(shape))
}

// run handles the last axes of a view: dense is contiguous, and strided has their strides.
type run func(v *view, c *call, dense, strided []float32)

// each visits the view in all records. dense has the elements of the view, without gaps.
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

// writeRun is for views that repeat nothing.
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

// read sets dense to the view of x.
func (v *view) read(c *call, dense, x []float32) {
	v.each(c, dense, x, (*view).readRun)
}

// sum sets y to zeros, and adds dense to their view.
func (v *view) sum(c *call, y, dense []float32) {
	if clear(y); slices.Contains(v.strides, 0) {
		v.each(c, dense, y, (*view).addRun)
	} else {
		v.each(c, dense, y, (*view).writeRun)
	}
}

// gather adds an operation that reads a view of a.
func (a Value) gather(op string, shape []int, v view) Value {
	return a.g.add(Step{Op: op, In: []Value{a}, Shape: shape, rule: rule{
		forward:  func(c *call) { v.read(c, c.y, c.x[0]) },
		backward: func(c *call, _ int, dx []float32) { v.sum(c, dx, c.dy) }}})
}

// scatter adds an operation that adds a to a view of zeros.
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
	return a.gather(OpBroadcast, shape, repeating(a.Shape, shape))
}

// Expand repeats the axes of length 1, to give a shape of the same rank.
func (a Value) Expand(shape ...int) Value {
	return a.gather("Expand", shape, repeating(a.Shape, shape))
}

// Slice takes the positions from start to end, exclusive, of an axis. Ints: axis, start and end.
func (a Value) Slice(axis, start, end int) Value {
	return a.gather("Slice", with(a.Shape, axis, end-start), window(a.Shape, axis, start, end-start)).described([]int{axis, start, end})
}

// Pad puts zeros before and after the positions of an axis. Ints: axis, before and after.
func (a Value) Pad(axis, before, after int) Value {
	shape := with(a.Shape, axis, before+a.Shape[axis]+after)
	return a.scatter("Pad", shape, window(shape, axis, before, a.Shape[axis])).described([]int{axis, before, after})
}

// Transpose reorders the axes: axis i of the result is axis order[i] of a. Ints: the order.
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

// Concat joins values whose shapes differ only along an axis. Ints: the axis.
func Concat(axis int, in ...Value) Value {
	shape := with(in[0].Shape, axis, 0)
	for _, v := range in {
		shape[axis] += v.Shape[axis]
	}
	views, at := map[bool][]view{}, 0 // by call.last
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
