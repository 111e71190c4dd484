package exporter

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// sequence describes the positions of an input of variable length, and of all values that derive
// from it. The graph holds such values padded, (N, T, …), where lockstep packs them. What is
// computed at padded positions is finite, and never reaches a real one.
type sequence struct {
	writer *layer
	mask   string // (N, T): 1 for real positions, 0 for padding

	// The names of values that are written when a layer first needs them.
	positionsName, lengthsName string
}

// positions returns the number of real positions before each one, and -1 for padding: (N, T).
// Padding on the left therefore shifts nothing.
func (s *sequence) positions() string {
	if l := s.writer; s.positionsName == "" {
		one := l.scalar("one", 1)
		counted := l.step("Mul", "counted", []string{l.step("CumSum", "count", []string{s.mask, one}), s.mask})
		s.positionsName = l.step("Sub", "positions", []string{counted, one})
	}
	return s.positionsName
}

// lengths returns the number of real positions: (N, 1).
func (s *sequence) lengths() string {
	if l := s.writer; s.lengthsName == "" {
		s.lengthsName = l.step("ReduceSum", "lengths", []string{s.mask, l.ints("axes", 1)}, onnx.AttrInt("keepdims", 1))
	}
	return s.lengthsName
}

// positionNumbers returns sequence.positions, or (1, T) for an input of fixed length.
func (l *layer) positionNumbers() string {
	if l.sequence != nil {
		return l.sequence.positions()
	}
	numbers := make([]int64, l.shape[0])
	for i := range numbers {
		numbers[i] = int64(i)
	}
	return l.g.constant(onnx.Tensor{Name: l.inner("positions"), Shape: []int{1, len(numbers)}, I64: numbers})
}

// reshapePositions is reshape for a shape that begins with the positions of the input.
func (l *layer) reshapePositions(x, out string, record []int) string {
	if l.sequence == nil {
		return l.reshape(x, out, record)
	}
	return l.op("Reshape", out, []string{x, l.shapeOf(append([]int{0, 0}, record[1:]...))}) // 0 keeps an axis
}

// hide excludes padding and, if the layer is causal, later positions from the softmax of scores
// (N, heads…, T, T). They get the lowest number: infinity would make NaN where nothing is left.
func (l *layer) hide(scores string, headAxes ...int) string {
	queries := len(headAxes) + 1
	spread := func(name string, axis int) string {
		return l.unsqueeze(name, l.positionNumbers(), append(headAxes, axis)...)
	}
	hide := func(name, where string) {
		scores = l.step("Where", name, []string{where, l.number("lowest", -math.MaxFloat32), scores})
	}
	if l.sequence == nil && !l.Bool("causal") {
		return scores
	}
	keys := spread("key positions", queries)
	if l.sequence != nil {
		hide("real", l.step("Less", "is padding", []string{keys, l.scalar("first", 0)}))
	}
	if l.Bool("causal") {
		hide("earlier", l.step("Greater", "is later", []string{keys, spread("query positions", queries+1)}))
	}
	return scores
}

// convPositions writes conv1d over a variable length, whose values have their channels last.
func (l *layer) convPositions(inputs []string, attributes []*pb.AttributeProto) {
	swap := onnx.AttrInts("perm", 0, 2, 1)
	inputs[0] = l.step("Transpose", "channels", []string{l.fillPadding("", 0, 0)}, swap)
	l.last("Transpose", []string{l.step("Conv", "convolved", inputs, attributes...)}, swap)
}
