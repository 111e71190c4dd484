package exporter

import (
	"math"
	"slices"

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

// positions returns the number of real positions before each one, and the length for padding:
// (N, T). So padding on either side looks like that at the end of a sequence of fixed length.
func (s *sequence) positions() string {
	if l := s.writer; s.positionsName == "" {
		one := l.scalar("one", 1)
		before := l.step("Sub", "before", []string{l.step("CumSum", "count", []string{s.mask, one}), one})
		s.positionsName = l.step("Where", "positions", []string{l.step("Equal", "is real", []string{s.mask, one}), before, s.lengths()})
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

// sequenceOfLength returns the tokens, which are all 0, and the sequence for the lengths n, (N, 1).
func (l *layer) sequenceOfLength(n string, longest int) (string, *sequence) {
	places := l.step("Range", "places", []string{l.scalar("none", 0), l.scalar("longest", longest), l.scalar("one", 1)})
	mask := l.step("Cast", "mask", []string{l.step("Less", "is within", []string{places, n})}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	return l.step("Sub", "tokens", []string{mask, mask}), &sequence{writer: l, mask: mask, lengthsName: n}
}

// unpack sets the padding to 0.
func (l *layer) unpack() {
	flags := append([]int{l.shape[0]}, slices.Repeat([]int{1}, len(l.shape)-1)...)
	l.last("Where", []string{l.isPadding(l.lengths(0), 0, flags), l.number("zero", 0), l.in[1]})
}

// resize gives the layer the sequence behind a convolution, which adds some positions to a record and
// takes one of every stride. It cuts the convolution's result y, (N, C, T), to the longest record.
func (l *layer) resize(y string, added, stride int) string {
	n, zero, one := l.sequence.lengths(), l.scalar("none", 0), l.scalar("one", 1)
	last := l.step("Max", "last window", []string{l.step("Add", "extended", []string{n, l.scalar("added", added-1)}), zero})
	windows := l.step("Add", "windows", []string{l.step("Div", "strides", []string{last, l.scalar("stride", stride)}), one})
	n = l.step("Mul", "new lengths", []string{windows, l.step("Min", "has words", []string{n, one})})
	longest := l.step("ReduceMax", "longest", []string{windows}, onnx.AttrInt("keepdims", 0))
	isReal := l.step("Less", "is output", []string{l.step("Range", "outputs", []string{zero, longest, one}), n})
	l.sequence = &sequence{writer: &layer{g: l.g, name: l.inner("resized")}, lengthsName: n,
		mask: l.step("Cast", "mask", []string{isReal}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))}
	return l.step("Slice", "cut", []string{y, l.ints("from", 0), l.unsqueeze("to", longest, 0), l.ints("axis of positions", 2)})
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

// atPositions turns an axis of x that is as long as the longest sequence into the T padded positions.
// The permutation swap exchanges that axis with axis 1.
func (l *layer) atPositions(name, x string, swap ...int) string {
	index := l.unsqueeze(name+" index", l.unlessPadding(name+" positions", l.positionNumbers()), 2)
	x = l.step("Transpose", name+" first", []string{x}, onnx.AttrInts("perm", swap...))
	x = l.step("GatherND", name+" picked", []string{x, index}, onnx.AttrInt("batch_dims", 1))
	return l.step("Transpose", name, []string{x}, onnx.AttrInts("perm", swap...))
}

// reshapePositions is reshape for a shape that begins with the positions of the input.
func (l *layer) reshapePositions(x, out string, record []int) string {
	if l.sequence == nil {
		return l.reshape(x, out, record)
	}
	return l.op("Reshape", out, []string{x, l.shapeOf(append([]int{0, 0}, record[1:]...))}) // 0 keeps an axis
}

// hide excludes padding, positions outside a window other than 0 and, if the layer is causal, later ones
// from the softmax of scores (N, heads…, T, T). They get the lowest number: infinity would make NaN
// where nothing is left. With a mask, which may hold that number, they get -inf: see attentionWeights.
func (l *layer) hide(scores string, window int, headAxes ...int) string {
	queries := len(headAxes) + 1
	spread := func(name, x string, axis int) string { return l.unsqueeze(name, x, append(headAxes, axis)...) }
	lowest := float32(-math.MaxFloat32)
	if l.Bool("mask") {
		lowest = float32(math.Inf(-1))
	}
	hide := func(name, where string) {
		scores = l.step("Where", name, []string{where, l.number("lowest", lowest), scores})
	}
	if l.sequence != nil {
		hide("real", spread("key is padding", l.isPadding(l.lengths(0), 0, l.shape[:1]), queries))
	}
	if !l.Bool("causal") && window == 0 {
		return scores
	}
	at := l.positionNumbers()
	pair := []string{spread("key positions", at, queries), spread("query positions", at, queries+1)}
	if l.Bool("causal") {
		hide("earlier", l.step("Greater", "is later", pair))
	}
	if window > 0 {
		distance := l.step("Abs", "distance", []string{l.step("Sub", "offset", pair)})
		hide("near", l.step("Greater", "is far", []string{distance, l.scalar("reach", window-1)}))
	}
	return scores
}
