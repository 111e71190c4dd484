package exporter

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// attention exports multi-head self-attention in its textbook form, which computes the full matrix of scores for each
// head.
func (l *layer) attention() {
	steps, dim, heads := l.shape[0], l.shape[1], l.Int("heads")
	width := dim / heads
	x := l.matMul("in_proj_weight", l.weight("in_proj_weight"), "in_proj_bias", l.in[0], l.inner("qkv"), true)
	x = l.reshapePositions(x, l.inner("split"), []int{steps, 3, heads, width})
	// The result has shape (3, batch, heads, length, head width). Its first axis selects query, key or value.
	x = l.step("Transpose", "heads", []string{x}, onnx.AttrInts("perm", 2, 0, 3, 1, 4))
	part := func(name string, i int) string {
		return l.step("Gather", name, []string{x, l.scalar("number of "+name, i)}, onnx.AttrInt("axis", 0))
	}
	q, k, v := part("q", 0), part("k", 1), part("v", 2)
	scores := l.step("MatMul", "scores", []string{q, l.step("Transpose", "kT", []string{k}, onnx.AttrInts("perm", 0, 1, 3, 2))})
	scores = l.step("Mul", "scaled", []string{scores, l.number("scale", float32(1/math.Sqrt(float64(width))))})
	if l.sequence != nil {
		scores = l.maskScores(scores, 0, 1)
	} else if l.Bool("causal") {
		scores = l.mask("later", scores, l.bools("is later", []int{steps, steps}, pairs(steps, func(i, j int) bool { return j > i })))
	}
	// Mask the padded keys, but let each position attend to itself, so that no row of the softmax is empty.
	if l.skips() && l.sequence == nil {
		isPadding := l.reshape(l.paddingMask(), l.inner("filling of heads"), []int{1, 1, steps})
		others := l.bools("is other", []int{steps, steps}, pairs(steps, func(i, j int) bool { return i != j }))
		scores = l.mask("seen", scores, l.step("And", "is unseen", []string{isPadding, others}))
	}
	weights := l.step("Softmax", "weights", []string{scores}, onnx.AttrInt("axis", -1))
	y := l.step("MatMul", "mixed", []string{weights, v})
	y = l.step("Transpose", "positions", []string{y}, onnx.AttrInts("perm", 0, 2, 1, 3))
	y = l.reshapePositions(y, l.inner("joined"), []int{steps, dim})
	l.matMul("out_proj.weight", l.weight("out_proj.weight"), "out_proj.bias", y, l.out, true)
}

// sequencePool exports a layer that pools over the sequence axis.
func (l *layer) sequencePool() {
	switch kind := l.Text("kind"); {
	case l.padded(0):
		l.poolPadded(kind, 0)
	case kind == "mean":
		l.last("ReduceMean", l.in, onnx.AttrInts("axes", 1), onnx.AttrInt("keepdims", 0))
	case kind == "max":
		l.last("ReduceMax", l.in, onnx.AttrInts("axes", 1), onnx.AttrInt("keepdims", 0))
	default:
		l.last("Gather", []string{l.in[0], l.scalar("position", -flag(kind == "last"))}, onnx.AttrInt("axis", 1))
	}
}

// conv1d exports a 1-D convolution. Padded positions of the input are treated as zeros.
func (l *layer) conv1d() {
	inputs := l.convInputs()
	if axis := l.lengthAxis(); l.padded(axis) {
		inputs[0] = l.fillPadding(l.lengths(axis), axis, 0)
	}
	stride, span := l.Int("stride"), l.Int("dilation")*(l.Int("kernel")-1)
	before, after := l.Int("padding"), l.Int("padding")
	switch {
	case l.Bool("causal"):
		before = span
	case l.Bool("same"):
		before, after = span/2, span/2
	}
	attributes := func(after int) []*pb.AttributeProto {
		return []*pb.AttributeProto{onnx.AttrInts("kernel_shape", l.Int("kernel")), onnx.AttrInts("strides", stride), onnx.AttrInts("pads", before, after),
			onnx.AttrInts("dilations", l.Int("dilation")), onnx.AttrInt("group", l.Int("groups"))}
	}
	if l.sequence == nil {
		l.last("Conv", inputs, attributes(after)...)
		return
	}
	// A variable-length sequence has its sequence axis first, whereas ONNX's Conv expects the channels first.
	swap := onnx.AttrInts("perm", 0, 2, 1)
	inputs[0] = l.step("Transpose", "channels", []string{inputs[0]}, swap)
	// Pad enough that the kernel fits even if every sequence in the batch is very short.
	y := l.step("Conv", "convolved", inputs, attributes(max(after, span-before))...)
	if stride > 1 || before+after != span {
		y = l.resize(y, before+after-span, stride)
	}
	l.last("Transpose", []string{y}, swap)
}

// mask sets the attention scores that a boolean tensor selects to -inf, which excludes them from the softmax.
func (l *layer) mask(name, scores, where string) string {
	return l.step("Where", name, []string{where, l.number("never", float32(math.Inf(-1))), scores})
}

// pairs returns an n×n boolean matrix whose element (i, j) is the result of the given predicate.
func pairs(n int, is func(i, j int) bool) []byte {
	m := make([]byte, n*n)
	for at := range m {
		m[at] = byte(flag(is(at/n, at%n)))
	}
	return m
}

// Cell describes the ONNX operator that implements one kind of recurrent layer.
type Cell struct {
	Op         string
	GateOrder  []int // GateOrder gives, for each gate in ONNX's order, the index of that gate in lockstep's order.
	Attributes []*pb.AttributeProto
}

// Cells returns the ONNX operator for each kind of recurrent layer.
func Cells() map[string]Cell {
	return map[string]Cell{
		"rnn":  {Op: "RNN", GateOrder: []int{0}},
		"lstm": {Op: "LSTM", GateOrder: []int{0, 3, 1, 2}}, // lockstep orders the LSTM gates i, f, g, o.
		// lockstep orders the GRU gates r, z, n.
		"gru": {Op: "GRU", GateOrder: []int{1, 0, 2}, Attributes: []*pb.AttributeProto{onnx.AttrInt("linear_before_reset", 1)}},
	}
}

// recurrent exports an RNN, LSTM or GRU layer. The ONNX operator is wrapped in two Transposes, because it expects time
// as the first axis.
func (l *layer) recurrent() {
	hidden, dirs := l.Int("units"), 1
	c := Cells()[l.kind]
	direction := "forward"
	if l.Bool("bidirectional") {
		dirs, direction = 2, "bidirectional"
	}
	in := l.inValues[0].Shape[1]
	gates := len(c.GateOrder)
	inputs := []string{l.step("Transpose", "steps", l.in, onnx.AttrInts("perm", 1, 0, 2)),
		l.gates("W", []int{dirs, gates * hidden, in}, c.GateOrder, "weight_ih"),
		l.gates("R", []int{dirs, gates * hidden, hidden}, c.GateOrder, "weight_hh"),
		l.gates("B", []int{dirs, 2 * gates * hidden}, c.GateOrder, "bias_ih", "bias_hh")}
	// If the input has padding, pass each record's length to the operator, so that it stops at the padding.
	padded := l.skips()
	isPadding := ""
	if padded {
		isPadding = l.paddingMask()
		// The type code 6 is int32.
		used := l.step("Cast", "used", []string{l.step("Not", "is used", []string{isPadding})}, onnx.AttrInt("to", 6))
		inputs = append(inputs, l.step("ReduceSum", "lengths", []string{used, l.ints("axes", 1)}, onnx.AttrInt("keepdims", 0)))
	}
	attributes := append(c.Attributes, onnx.AttrInt("hidden_size", hidden), onnx.AttrText("direction", direction))
	all, final := l.inner("all"), l.inner("final")
	l.op(c.Op, all, inputs, attributes...)
	last := l.g.nodes[len(l.g.nodes)-1]
	switch {
	case l.Text("output") == "last":
		last.Output = []string{"", final}
		l.reshape(l.step("Transpose", "states", []string{final}, onnx.AttrInts("perm", 1, 0, 2)), l.out, l.shape)
	default:
		// The result has shape (batch, length, directions, hidden units).
		y := l.step("Transpose", "records", []string{all}, onnx.AttrInts("perm", 2, 0, 1, 3))
		if padded && l.sequence == nil {
			last.Output = []string{all, final}
			y = l.holdLastState(y, isPadding, final, dirs)
		}
		l.reshapePositions(y, l.out, l.shape)
	}
}

// holdLastState fills the padded positions of a recurrent layer's output with the final state, because the ONNX
// operator returns zeros there. The backward direction has not started yet at those positions, so its output stays
// zero.
func (l *layer) holdLastState(y, isPadding, final string, dirs int) string {
	steps, hidden := l.shape[0], l.Int("units")
	state := l.step("Transpose", "states", []string{final}, onnx.AttrInts("perm", 1, 0, 2))
	state = l.reshape(state, l.inner("held"), []int{1, dirs, hidden})
	if dirs == 2 {
		state = l.step("Mul", "begun", []string{state, l.numbers("forward", []int{2, 1}, []float32{1, 0})})
	}
	return l.step("Where", "kept", []string{l.reshape(isPadding, l.inner("where"), []int{steps, 1, 1}), state, y})
}

// gates packs a recurrent layer's weights into the single constant that ONNX expects. It concatenates the tensors of
// both directions, and reorders their gates.
func (l *layer) gates(name string, shape, order []int, tensors ...string) string {
	t := onnx.Tensor{Name: l.name + "." + name, Shape: shape}
	sources := ""
	for dir := range shape[0] {
		for _, tensor := range tensors {
			source := l.tensor(tensor + []string{"_l0", "_l0_reverse"}[dir])
			sources += source.Name + " "
			ours := source.F32 // The slice is empty when a Template is built, because templates have no weight values.
			n := len(ours) / len(order)
			for _, g := range order {
				t.F32 = append(t.F32, ours[g*n:][:n]...)
			}
		}
	}
	if l.g.packed[sources] == "" { // A layer whose weights are tied to an earlier layer's reuses that layer's constant.
		l.g.packed[sources] = l.g.constant(t)
	}
	return l.g.packed[sources]
}
