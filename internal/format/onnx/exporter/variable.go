package exporter

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// sequence describes the padding of a variable-length input, and of all values that are derived from it. lockstep
// stores such values packed, but the ONNX graph pads them to the shape (batch, length, …). The results at padded
// positions are finite, and never affect a real position.
type sequence struct {
	writer *layer
	mask   string // mask names a value of shape (batch, length), which is 1 at real positions and 0 at padding.

	// These fields cache the names that the methods positions and lengths return. The operators behind those names are
	// written only when a layer first needs them.
	positionsName, lengthsName string
}

// positions returns the position numbers, with shape (batch, length). A real position's number is the count of real
// positions before it, and padding gets the sequence's length. Left padding therefore looks the same to the layers as
// right padding.
func (s *sequence) positions() string {
	if l := s.writer; s.positionsName == "" {
		one := l.scalar("one", 1)
		before := l.step("Sub", "before", []string{l.step("CumSum", "count", []string{s.mask, one}), one})
		s.positionsName = l.step("Where", "positions", []string{l.step("Equal", "is real", []string{s.mask, one}), before, s.lengths()})
	}
	return s.positionsName
}

// lengths returns the number of real positions in each record, with shape (batch, 1).
func (s *sequence) lengths() string {
	if l := s.writer; s.lengthsName == "" {
		s.lengthsName = l.step("ReduceSum", "lengths", []string{s.mask, l.ints("axes", 1)}, onnx.AttrInt("keepdims", 1))
	}
	return s.lengthsName
}

// sequenceOfLength builds a variable-length sequence from its lengths alone, which are in the value n of shape (batch,
// 1). It returns dummy tokens that are all 0, and the description of the padding.
func (l *layer) sequenceOfLength(n string, longest int) (string, *sequence) {
	places := l.step("Range", "places", []string{l.scalar("none", 0), l.scalar("longest", longest), l.scalar("one", 1)})
	mask := l.step("Cast", "mask", []string{l.step("Less", "is within", []string{places, n})}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	return l.step("Sub", "tokens", []string{mask, mask}), &sequence{writer: l, mask: mask, lengthsName: n}
}

// unpack exports an unpack layer. The values are already padded in ONNX, so it only has to zero the padded positions.
func (l *layer) unpack() {
	flags := append([]int{l.shape[0]}, slices.Repeat([]int{1}, len(l.shape)-1)...)
	l.last("Where", []string{l.isPadding(l.lengths(0), 0, flags), l.number("zero", 0), l.in[1]})
}

// resize updates the layer's sequence lengths and mask after a convolution that changes the length. It returns the
// convolution's result y, of shape (batch, channels, length), trimmed to the longest new length.
//
// The second argument is the number of positions that padding and the kernel add to a sequence before striding. It may
// be negative.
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

// positionNumbers returns the number of each position in the layer's input. The shape is (batch, length) for a
// variable-length input, and (1, length) for a fixed length.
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

// atPositions gathers one axis of x so that it lines up with the padded batch. In x, that axis is indexed by position
// number, up to the maximum sequence length. In the result, it has one entry for each column of the padded input. The
// remaining arguments are the permutation that exchanges the gathered axis with axis 1.
func (l *layer) atPositions(name, x string, swap ...int) string {
	index := l.unsqueeze(name+" index", l.unlessPadding(name+" positions", l.positionNumbers()), 2)
	x = l.step("Transpose", name+" first", []string{x}, onnx.AttrInts("perm", swap...))
	x = l.step("GatherND", name+" picked", []string{x, index}, onnx.AttrInt("batch_dims", 1))
	return l.step("Transpose", name, []string{x}, onnx.AttrInts("perm", swap...))
}

// reshapePositions is like reshape, for a record shape whose first axis is the sequence length. It also works if that
// length is variable.
func (l *layer) reshapePositions(x, out string, record []int) string {
	if l.sequence == nil {
		return l.reshape(x, out, record)
	}
	// In ONNX's Reshape, a 0 keeps the length of the input's axis.
	return l.op("Reshape", out, []string{x, l.shapeOf(append([]int{0, 0}, record[1:]...))})
}

// maskScores masks attention scores of shape (batch, heads…, queries, keys) before the softmax. It masks padding,
// future positions if the layer is causal, and positions outside the sliding window if window is nonzero.
//
// A sliding window therefore saves no work in an exported graph, which computes the scores of all pairs of positions.
//
// Masked scores get the lowest finite float, because a row of only -inf would give NaN. If the layer has a mask input,
// which may itself contain that lowest float, they get -inf instead. attentionWeights then handles the fully masked
// rows.
func (l *layer) maskScores(scores string, window int, headAxes ...int) string {
	queries := len(headAxes) + 1
	spread := func(name, x string, axis int) string { return l.unsqueeze(name, x, append(headAxes, axis)...) }
	lowest := float32(-math.MaxFloat32)
	if l.Bool("mask") {
		lowest = float32(math.Inf(-1))
	}
	maskScores := func(name, where string) {
		scores = l.step("Where", name, []string{where, l.number("lowest", lowest), scores})
	}
	if l.sequence != nil {
		maskScores("real", spread("key is padding", l.isPadding(l.lengths(0), 0, l.shape[:1]), queries))
	}
	if !l.Bool("causal") && window == 0 {
		return scores
	}
	at := l.positionNumbers()
	pair := []string{spread("key positions", at, queries), spread("query positions", at, queries+1)}
	if l.Bool("causal") {
		maskScores("earlier", l.step("Greater", "is later", pair))
	}
	if window > 0 {
		distance := l.step("Abs", "distance", []string{l.step("Sub", "offset", pair)})
		maskScores("near", l.step("Greater", "is far", []string{distance, l.scalar("reach", window-1)}))
	}
	return scores
}
