package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// If the batch size is dynamic, constant folding uses the placeholder symbolicBatch for it. That placeholder must never
// end up in the network. The importer therefore marks every element of a constant that is computed from the batch size.
// A marked element may be used only in a shape, or as a bound on the batch axis.

// symbolicBatch is the placeholder for the length of a dynamic batch axis during constant folding. It is a prime
// number. Where the batch axis was merged with other axes, the importer recognizes it by a length that is a multiple of
// this number.
const symbolicBatch = 31

// markDynamic records which elements of a constant depend on the batch size.
func (im *importer) markDynamic(name string, marks []bool) {
	if slices.Contains(marks, true) {
		im.dynamic[name] = marks
	}
}

// isDynamic reports whether one element of the node's constant input i depends on the batch size. The second argument
// is the element's flat index.
func (o *operator) isDynamic(i, at int) bool {
	if !o.has(i) {
		return false
	}
	marks := o.im.dynamic[o.node.GetInput()[i]]
	return at < len(marks) && marks[at]
}

// propagateDynamic works out which elements of a newly folded constant depend on the batch size, and marks them.
func (o *operator) propagateDynamic(out onnx.Tensor) {
	inputs := o.node.GetInput()
	marked := func(name string) bool { return o.im.dynamic[name] != nil }
	if !slices.ContainsFunc(inputs, marked) {
		return
	}
	// Assume that every element depends on the batch size, unless the operator allows a more exact answer.
	marks := slices.Repeat([]bool{true}, shapes.Size(out.Shape))
	switch op := o.node.GetOpType(); op {
	case "Identity", "Cast", "Add", "Sub", "Mul", "Div", "Equal", "Where", "Sqrt", "Floor":
		for at := range marks {
			marks[at] = slices.ContainsFunc(inputs, func(name string) bool {
				return marked(name) && o.im.dynamic[name][broadcastIndex(out.Shape, o.im.constant[name].Shape)(at)]
			})
		}
	case "Concat":
		marks = o.moveMarks(len(inputs))
	case "Gather", "Slice", "Reshape", "Squeeze", "Unsqueeze", "Transpose":
		if !slices.ContainsFunc(inputs[1:], marked) {
			marks = o.moveMarks(1)
		}
	}
	o.im.markDynamic(o.node.GetOutput()[0], marks)
}

// moveMarks returns which output elements depend on the batch size, for an operator that only rearranges elements. It
// evaluates the operator again, with 0/1 flags in place of the values of its leading inputs. The argument is the number
// of those inputs.
func (o *operator) moveMarks(count int) []bool {
	again := &operator{im: o.im, node: o.node, allowDynamic: true}
	for i, name := range o.node.GetInput()[:count] {
		shape := o.im.constant[name].Shape
		again.overrides = append(again.overrides, onnx.Tensor{Shape: shape, I64: fill(shapes.Size(shape), func(at int) int64 { return int64(flag(o.isDynamic(i, at))) })})
	}
	again.readAttributes()
	moved := folders()[o.node.GetOpType()](again).I64
	return fill(len(moved), func(at int) bool { return moved[at] != 0 })
}
