package importer

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// An ONNX file may order the axes of a batch differently from lockstep's layers:
//
//	(batch, height, width, channels)  TensorFlow's images; lockstep's layers are channels-first
//	(time, batch, features)           the input of ONNX's recurrent operators
//
// The importer transposes data only where a layer needs it. The file usually has its own Transpose at that point, and
// the two cancel out.

// batchFirst reports whether the batch axis is the first axis of this value in the ONNX file.
func (f variable) batchFirst() bool { return f.merged == nil && f.batchAxis == 0 }

// channelsFirst returns the variable with its shape in channels-first order, which is how its layer really outputs it.
// It adds no layer.
func (f variable) channelsFirst() variable {
	if n := len(f.value.Shape) - 1; f.channelsLast {
		f.value.Shape = append([]int{f.value.Shape[n]}, f.value.Shape[:n]...)
		f.channelsLast = false
	}
	return f
}

// isImage reports whether a record of this shape is a channels-last TensorFlow image. The imported network takes and
// returns such images channels-first.
func (im *importer) isImage(record []int) bool {
	return im.fromTensorFlow() && len(record) == 3 && record[2] <= 4
}

// outputOf applies a variable's pending transposes and reshapes, so that it can be the network's output. An image is
// returned channels-first.
func (im *importer) outputOf(f variable) (variable, error) {
	var err error
	shape := f.value.Shape
	switch {
	case !im.isImage(shape):
		f, err = im.inFileOrder(f)
	case f.channelsLast:
		f = f.channelsFirst()
	default:
		pixels, channels := shape[0]*shape[1], shape[2]
		// The layer really outputs (pixels, channels), so pretend that a transpose is pending and apply it.
		f.value.Shape, f.channelsLast = []int{channels, pixels}, true
		f, err = im.inFileOrder(f)
		f.value.Shape = []int{channels, shape[0], shape[1]}
	}
	if err != nil {
		return f, err
	}
	return im.reshape(f)
}

// inFileOrder returns the variable with its data in the file's axis order. It adds a transpose layer if the variable is
// channels-last in the file.
func (im *importer) inFileOrder(f variable) (variable, error) {
	if !f.channelsLast {
		return f, nil
	}
	shape := f.value.Shape
	f = f.channelsFirst()
	channels := f.value.Shape[0]
	// If there is only one channel or one pixel, both axis orders have the same memory layout.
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

// input returns the node's input i, which must be a variable (a value that depends on the network's input). Transposes
// are applied lazily, and input does not apply a pending one.
func (o *operator) input(i int) variable {
	if !o.has(i) {
		o.failf("input %d is missing", i)
		return variable{}
	}
	f, ok := o.im.variables[o.node.GetInput()[i]]
	switch {
	case !ok:
		o.failf("input %q is not the output of an earlier layer", o.node.GetInput()[i])
	case f.column >= 0:
		o.failf("input %q selects one column of the token IDs; lockstep supports that only directly before an embedding", o.node.GetInput()[i])
	case o.unbatched:
		f.value.Shape, f.merged = f.merged, nil
	}
	return f
}

// orderedInput returns the node's input i with its data in the file's axis order. Its batch axis may be at any
// position.
func (o *operator) orderedInput(i int) variable {
	f := o.input(i)
	if o.err != nil {
		return f
	}
	f, err := o.im.inFileOrder(f)
	if err != nil {
		o.failf("%v", err)
	}
	return f
}

// variable returns the node's input i with its data in the file's axis order. It fails unless the batch axis comes
// first.
func (o *operator) variable(i int) variable {
	f := o.orderedInput(i)
	if o.err == nil && !f.batchFirst() {
		o.failf("input %q has shape %s, whose first axis is not the batch axis", o.node.GetInput()[i], o.im.formatShape(o.im.batchShape(f)))
	}
	return f
}

// transpose converts a Transpose node. Where possible, it only records the new axis order instead of adding a layer.
func (o *operator) transpose() {
	x := o.input(0)
	shape, rank := x.value.Shape, len(x.value.Shape)+1
	perm := o.ints("perm", fill(rank, func(i int) int { return rank - 1 - i }))
	if o.err != nil {
		return
	}
	if x.merged != nil || !slices.Equal(slices.Sorted(slices.Values(perm)), fill(rank, func(i int) int { return i })) {
		o.failf("its perm %v is not supported for an input of shape %s", perm, o.im.formatShape(o.im.batchShape(x)))
		return
	}
	at := slices.Index(perm, x.batchAxis)
	var moved []int // moved is the permutation of the record's axes, without the batch axis.
	for _, axis := range perm {
		if axis != x.batchAxis {
			moved = append(moved, o.im.recordAxis(x, axis))
		}
	}
	last := len(moved) - 1
	switch {
	case slices.IsSorted(moved):
	// A padded input needs a real transpose layer, because only a layer moves the padding information to the other
	// axis.
	case x.value.Padding != nil && len(moved) == 2:
		x = o.layer("transpose", nil, nil, o.variable(0))
	// This transpose undoes a pending one, so the two cancel out.
	case x.channelsLast && slices.Equal(moved, append([]int{last}, fill(last, func(i int) int { return i })...)):
		x = x.channelsFirst()
	// This transpose moves the channels to the end. Only record that, because a later transpose may undo it.
	case !x.channelsLast && slices.Equal(moved, append(fill(last, func(i int) int { return i + 1 }), 0)):
		x.value.Shape, x.channelsLast = fill(len(moved), func(i int) int { return shape[moved[i]] }), true
	default:
		x = o.swapAxes(o.orderedInput(0), perm, moved)
	}
	x.batchAxis = at
	o.setOutput(x)
}

// recordAxis converts an axis index that counts the batch axis to one that does not. The axis must not be the batch
// axis itself.
func (im *importer) recordAxis(x variable, axis int) int {
	if axis > x.batchAxis {
		return axis - 1
	}
	return axis
}

// swapAxes converts a permutation that swaps two adjacent groups of axes at the start of a record. It adds a transpose
// layer, or a channel shuffle if further axes follow the two groups.
func (o *operator) swapAxes(x variable, perm, moved []int) variable {
	shape := x.value.Shape
	rows, cols, rest, ok := swapped(shape, moved)
	if !ok {
		o.failf("its perm %v is not supported for records of shape %v; lockstep can only swap two adjacent groups of axes, starting at the first axis after the batch axis", perm, shape)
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

// swapped checks whether a permutation swaps two adjacent groups of leading axes, turning (rows, cols, rest...) into
// (cols, rows, rest...). It returns the sizes of the two groups and the remaining shape. Axes of length 1 may move
// anywhere.
func swapped(shape, perm []int) (rows, cols int, rest []int, ok bool) {
	end := len(shape)
	for end > 0 && perm[end-1] == end-1 {
		end--
	}
	var moved []int // moved lists the permuted axes whose length is greater than 1.
	for _, axis := range perm[:end] {
		if shape[axis] > 1 {
			moved = append(moved, axis)
		}
	}
	rows, cols = 1, 1
	if len(moved) == 0 {
		return rows, cols, shape[end:], true
	}
	turn := slices.Index(moved, slices.Min(moved)) // turn is the new position of the axis that used to be first.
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
