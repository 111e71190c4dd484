package importer

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Files may order the axes of a batch differently from layers:
//
//	(N, height, width, channels)  images of TensorFlow; a layer has the channels first
//	(steps, N, numbers)           what recurrent operators read
//
// The importer reorders axes only where a layer needs it. Usually the file has a Transpose of
// its own there, and the two cancel out.

// batchFirst reports whether the first axis of f in the file is the batch axis.
func (f variable) batchFirst() bool { return f.merged == nil && f.batchAxis == 0 }

// channelsFirst returns f with its channels first, as in the output of the layer.
func (f variable) channelsFirst() variable {
	if n := len(f.value.Shape) - 1; f.channelsLast {
		f.value.Shape = append([]int{f.value.Shape[n]}, f.value.Shape[:n]...)
		f.channelsLast = false
	}
	return f
}

// isImage reports whether a record is an image with its channels last in the file. The
// network reads and returns images with their channels first.
func (im *importer) isImage(record []int) bool {
	return im.fromTensorFlow() && len(record) == 3 && record[2] <= 4
}

// outputOf returns f as the output of the network.
func (im *importer) outputOf(f variable) (variable, error) {
	var err error
	shape := f.value.Shape
	switch {
	case !im.isImage(shape):
		f, err = im.ordered(f)
	case f.channelsLast:
		f = f.channelsFirst()
	default:
		pixels, channels := shape[0]*shape[1], shape[2]
		f.value.Shape, f.channelsLast = []int{channels, pixels}, true // the layer gives (pixels, channels)
		f, err = im.ordered(f)
		f.value.Shape = []int{channels, shape[0], shape[1]}
	}
	if err != nil {
		return f, err
	}
	return im.reshape(f)
}

// ordered returns f with its axes in the order of the file.
func (im *importer) ordered(f variable) (variable, error) {
	if !f.channelsLast {
		return f, nil
	}
	shape := f.value.Shape
	f = f.channelsFirst()
	channels := f.value.Shape[0]
	if each := shapes.Size(f.value.Shape) / channels; channels > 1 && each > 1 {
		key := fmt.Sprint("last", f.layer, channels)
		transposed, known := im.reshaped[key]
		if !known {
			f.value.Shape = []int{channels, each}
			var err error
			if transposed, err = im.add("", nn.Node{Kind: "transpose"}, nil, nil, f); err != nil {
				return f, err
			}
			im.reshaped[key] = transposed
		}
		transposed.batchAxis = f.batchAxis
		f = transposed
	}
	f.value.Shape = shape
	return f, nil
}

// input returns input i with its axes in any order.
func (o *operator) input(i int) variable {
	if !o.has(i) {
		o.failf("input %d is missing", i)
		return variable{}
	}
	f, ok := o.im.variables[o.node.GetInput()[i]]
	switch {
	case !ok:
		o.failf("input %q is not what an earlier layer gives", o.node.GetInput()[i])
	case f.column >= 0:
		o.failf("input %q is one column of the tokens, which only an embedding reads", o.node.GetInput()[i])
	case o.unbatched:
		f.value.Shape, f.merged = f.merged, nil
	}
	return f
}

// orderedInput returns input i with its axes in the order of the file. Any of them may be the records.
func (o *operator) orderedInput(i int) variable {
	f := o.input(i)
	if o.err != nil {
		return f
	}
	f, err := o.im.ordered(f)
	if err != nil {
		o.failf("%v", err)
	}
	return f
}

// variable returns input i, whose first axis must be the records.
func (o *operator) variable(i int) variable {
	f := o.orderedInput(i)
	if o.err == nil && !f.batchFirst() {
		o.failf("input %q has shape %s, whose first axis is not the batch axis", o.node.GetInput()[i], o.im.formatShape(o.im.batchShape(f)))
	}
	return f
}

// transpose reorders the axes of a batch.
func (o *operator) transpose() {
	x := o.input(0)
	shape, rank := x.value.Shape, len(x.value.Shape)+1
	perm := o.ints("perm", fill(rank, func(i int) int { return rank - 1 - i }))
	if o.err != nil {
		return
	}
	if x.merged != nil || !slices.Equal(slices.Sorted(slices.Values(perm)), fill(rank, func(i int) int { return i })) {
		o.failf("its perm is %v for %s", perm, o.im.formatShape(o.im.batchShape(x)))
		return
	}
	at := slices.Index(perm, x.batchAxis)
	var moved []int // axes of a record in their new order
	for _, axis := range perm {
		if axis != x.batchAxis {
			moved = append(moved, o.im.recordAxis(x, axis))
		}
	}
	last := len(moved) - 1
	switch {
	case slices.IsSorted(moved):
	case x.value.Padding != nil && len(moved) == 2: // only a layer moves the padding to the other axis
		x = o.layer("transpose", nil, nil, o.variable(0))
	case x.channelsLast && slices.Equal(moved, append([]int{last}, fill(last, func(i int) int { return i })...)):
		x = x.channelsFirst()
	case !x.channelsLast && slices.Equal(moved, append(fill(last, func(i int) int { return i + 1 }), 0)):
		x.value.Shape, x.channelsLast = fill(len(moved), func(i int) int { return shape[moved[i]] }), true
	default:
		x = o.swapAxes(o.orderedInput(0), perm, moved)
	}
	x.batchAxis = at
	o.setOutput(x)
}

// recordAxis converts an axis of the batch, other than the batch axis, to one of a record.
func (im *importer) recordAxis(x variable, axis int) int {
	if axis > x.batchAxis {
		return axis - 1
	}
	return axis
}

// swapAxes swaps two runs of axes: that is a transpose, or, if other axes follow, a shuffle of
// channels.
func (o *operator) swapAxes(x variable, perm, moved []int) variable {
	shape := x.value.Shape
	rows, cols, rest, ok := swapped(shape, moved)
	if !ok {
		o.failf("its perm is %v of records %v; only two runs of axes are swapped, from the first axis of a record on", perm, shape)
		return x
	}
	out := fill(len(shape), func(i int) int { return shape[moved[i]] })
	switch {
	case rows == 1 || cols == 1:
	case len(rest) == 0:
		x.value.Shape = []int{rows, cols}
		x = o.layer("transpose", nil, nil, x)
	default:
		x.value.Shape = append([]int{rows * cols}, rest...)
		fields := map[string]any{}
		setUnless(fields, "groups", int64(rows), int64(2))
		x = o.layer("channel_shuffle", fields, nil, x)
	}
	x.value.Shape = out
	return x
}

// swapped describes perm as a swap of the first two of the axes (rows, cols, rest...). ok is
// false if it is none. Axes of length 1 may move anywhere.
func swapped(shape, perm []int) (rows, cols int, rest []int, ok bool) {
	end := len(shape)
	for end > 0 && perm[end-1] == end-1 {
		end--
	}
	var moved []int // axes of more than 1
	for _, axis := range perm[:end] {
		if shape[axis] > 1 {
			moved = append(moved, axis)
		}
	}
	rows, cols = 1, 1
	if len(moved) == 0 {
		return rows, cols, shape[end:], true
	}
	turn := slices.Index(moved, slices.Min(moved)) // where the first axis is now
	for i, axis := range moved {
		if i < turn {
			cols *= shape[axis]
		} else {
			rows *= shape[axis]
		}
	}
	transposed := slices.Concat(moved[turn:], moved[:turn])
	return rows, cols, shape[end:], slices.IsSorted(transposed)
}
