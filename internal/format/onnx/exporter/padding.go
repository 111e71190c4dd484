package exporter

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// PaddingConstant is the name of the ONNX constant that holds the padding token. It is present if the network's input
// is declared as padded (nn.Input.Padded) and some layer must skip that padding.
const PaddingConstant = inputName + "/padding"

// padded reports whether the layer's input may contain padding along the given axis. The axis number does not count the
// batch axis.
func (l *layer) padded(axis int) bool {
	return l.inValues[0].Padding.Along(axis) != nil || l.sequence != nil && axis == 0
}

// lengthAxis returns the sequence axis in the input of conv1d or global pooling, not counting the batch axis. It is
// normally 1, after the channels. It is 0 for a variable-length sequence, whose sequence axis always stays first.
func (l *layer) lengthAxis() int { return flag(l.sequence == nil) }

// skips reports whether the layer must ignore padded positions. It applies to layers that have a "padding" token
// setting, such as attention and recurrent layers.
func (l *layer) skips() bool { return l.Int("padding") >= 0 || l.padded(0) }

// paddingMask writes a boolean tensor of shape (batch, length), which is true at the positions that the layer must
// ignore.
func (l *layer) paddingMask() string {
	if token := l.Int("padding"); token >= 0 {
		isPadding := l.step("Equal", "filling", []string{l.tokens, l.scalar("padding", token)})
		if l.tokenAxes > 1 {
			return l.reshape(isPadding, l.inner("filling of positions"), l.inValues[0].Shape[:1])
		}
		return isPadding
	}
	return l.isPadding(l.lengths(0), 0, l.inValues[0].Shape[:1])
}

// lengths writes operators that count each record's non-padding positions along an axis. The result has shape (batch,
// 1).
func (l *layer) lengths(axis int) string {
	if l.sequence != nil {
		return l.sequence.lengths()
	}
	token := l.g.constant(onnx.Tensor{Name: PaddingConstant, Shape: []int{}, I64: []int64{0}})
	words := l.step("Not", "is word", []string{l.step("Equal", "is padding token", []string{l.tokens, token})})
	words = l.step("Cast", "word", []string{words}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	words = l.step("ReduceSum", "words", []string{words, l.ints("axis of words", 1)}, onnx.AttrInt("keepdims", 1))
	return l.step("Gather", "length", []string{l.ints("length by words", l.inValues[0].Padding.Along(axis)...), words}, onnx.AttrInt("axis", 0))
}

// compare writes a comparison between each position's index along an axis and a per-record number of shape (batch, 1).
// It reshapes the boolean result to the given shape, so that it can be broadcast.
func (l *layer) compare(op, name, with string, axis int, shape []int) string {
	return l.reshapePositions(l.step(op, name, []string{l.indices(axis), with}), l.inner(name+" of record"), shape)
}

// indices writes the position numbers 0, 1, … along an axis of the input. For a variable-length sequence, the numbers
// are computed from its attention mask.
func (l *layer) indices(axis int) string {
	if l.sequence != nil {
		return l.sequence.positions()
	}
	indices := make([]int, l.inValues[0].Shape[axis])
	for i := range indices {
		indices[i] = i
	}
	return l.ints("indices", indices...)
}

func (l *layer) isPadding(lengths string, axis int, shape []int) string {
	return l.compare("GreaterOrEqual", "is padding", lengths, axis, shape)
}

// broadcast returns the shape that a per-position mask along the given axis needs, in order to broadcast against the
// layer's input.
func (l *layer) broadcast(axis int) []int {
	shape := []int{1, 1}
	shape[axis] = l.inValues[0].Shape[axis]
	return shape
}

// fillPadding writes operators that replace the padded positions of the layer's input with a constant.
func (l *layer) fillPadding(lengths string, axis int, with float64) string {
	return l.step("Where", "filled", []string{l.isPadding(lengths, axis, l.broadcast(axis)), l.number("fill", float32(with)), l.in[0]})
}

// poolPadded exports pooling over an axis that contains padding, so that only the real positions count. kind is "mean",
// "max", "first" or "last".
func (l *layer) poolPadded(kind string, axis int) {
	n := l.lengths(axis)
	sum := func(x, out string) string {
		return l.op("ReduceSum", out, []string{x, l.ints("axes", axis+1)}, onnx.AttrInt("keepdims", 0))
	}
	switch kind {
	case "mean":
		count := l.step("Cast", "count", []string{l.step("Max", "at least one", []string{n, l.scalar("one", 1)})}, onnx.AttrInt("to", int(pb.TensorProto_FLOAT)))
		l.last("Div", []string{sum(l.fillPadding(n, axis, 0), l.inner("sum")), count})
	case "max":
		y := l.step("ReduceMax", "max", []string{l.fillPadding(n, axis, math.Inf(-1))}, onnx.AttrInts("axes", axis+1), onnx.AttrInt("keepdims", 0))
		l.last("Where", []string{l.step("Equal", "is empty", []string{n, l.scalar("none", 0)}), l.number("zero", 0), y})
	default:
		if kind == "first" {
			n = l.step("Min", "at most one", []string{n, l.scalar("one", 1)})
		}
		chosen := l.compare("Equal", "is chosen", l.step("Sub", "position", []string{n, l.scalar("one", 1)}), axis, l.broadcast(axis))
		sum(l.step("Where", "chosen", []string{chosen, l.in[0], l.number("zero", 0)}), l.out)
	}
}
