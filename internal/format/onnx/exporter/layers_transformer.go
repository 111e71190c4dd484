package exporter

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	nnlayer "github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

func (l *layer) embedding() {
	tokens, axis := l.in[0], 1+flag(l.sequence != nil)
	in := l.inValues[0]
	if in.Tokens == 0 {
		tokens = l.step("Cast", "ids", l.in, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	}
	if c := l.Int("column"); c >= 0 && len(in.Shape) >= axis {
		if len(in.Shape) > axis {
			tokens = l.step("Reshape", "columns", []string{tokens, l.ints("flat", append(make([]int, axis), -1)...)})
		}
		tokens = l.step("Gather", "tokens", []string{tokens, l.scalar("column", c)}, onnx.AttrInt("axis", axis))
	}
	l.last("Gather", []string{l.weight("weight"), tokens}, onnx.AttrInt("axis", 0))
}

// tokenTypes exports a token type embedding. The types are in the second column of the token input. If there is no such
// column, every token has type 0.
func (l *layer) tokenTypes() {
	types, highest := l.in[0], 0
	if shape := l.inValues[0].Shape; len(shape) == 2 {
		types = l.step("Gather", "column", []string{types, l.scalar("last", -1)}, onnx.AttrInt("axis", 2))
		highest = (shape[1] - 1) * (l.Int("types") - 1)
	}
	l.last("Gather", []string{l.weight("weight"), l.step("Min", "types", []string{types, l.scalar("highest", highest)})}, onnx.AttrInt("axis", 0))
}

// positions exports a position embedding. It writes only the rows of the table that the input's maximum length can
// reach.
func (l *layer) positions() {
	if l.Has("skip_token") {
		l.skippingPositions()
		return
	}
	steps, dim, offset := l.shape[0], l.shape[1], l.Int("offset")
	table := ""
	if l.Text("kind") == "sinusoidal" {
		table = l.numbers("table", l.shape, nnlayer.Sinusoids(offset+steps, dim)[offset*dim:])
	} else if w := l.tensor("weight"); w.Shape[0] > steps {
		table = l.numbers("table", l.shape, w.F32[offset*dim:][:steps*dim])
	} else {
		table = l.weight("weight")
	}
	if l.sequence != nil {
		// Use row 0 for padding, whose position could be beyond the end of the table.
		rows := l.step("Mul", "row", []string{l.sequence.positions(), l.sequence.mask})
		table = l.step("Gather", "rows", []string{table, rows}, onnx.AttrInt("axis", 0))
	}
	l.last("Add", []string{l.in[0], table})
}

// skippingPositions exports a position embedding whose numbering skips one special token, as RoBERTa skips its padding
// token. The counted tokens are numbered from 1, and the skipped ones get position 0. The exported embedding table
// therefore begins one row before the row that the layer's offset selects.
func (l *layer) skippingPositions() {
	rows, dim, ids := l.shape[0]+1, l.shape[1], l.in[1]
	table := l.numbers("table", []int{rows, dim}, l.tensor("weight").F32[(l.Int("offset")-1)*dim:][:rows*dim])
	zero := l.scalar("none", 0)
	for axis := len(l.inValues[1].Shape); axis > 1; axis-- {
		ids = l.step("Gather", fmt.Sprint("ids ", axis), []string{ids, zero}, onnx.AttrInt("axis", axis))
	}
	skipped := l.step("Equal", "is skipped", []string{ids, l.scalar("skipped", l.Int("skip_token"))})
	counted := l.step("Where", "counted", []string{skipped, zero, l.sequence.mask})
	row := l.step("Mul", "row", []string{l.step("CumSum", "count", []string{counted, l.scalar("one", 1)}), counted})
	l.last("Add", []string{l.in[0], l.step("Gather", "rows", []string{table, row}, onnx.AttrInt("axis", 0))})
}

// classToken exports a layer that prepends a learned token to a sequence. It zero-pads both the input and the token to
// the output's length, and adds them.
func (l *layer) classToken() {
	x := l.step("Pad", "shifted", []string{l.in[0], l.ints("pads", 0, 1, 0, 0, 0, 0)})
	l.last("Add", []string{x, l.step("Pad", "token", []string{l.weight("weight"), l.ints("token pads", 0, 0, l.shape[0]-1, 0)})})
}

// denseWeight writes the weight of a dense layer, with its LoRA adapter merged in. A merged weight gets its own name,
// because tied layers may still need the unmerged weight.
func (l *layer) denseWeight() string {
	if l.Int("lora_rank") == 0 {
		return l.weight("weight")
	}
	w, a, b := l.tensor("weight"), l.tensor("lora_A.weight"), l.tensor("lora_B.weight")
	sources := fmt.Sprintln(w.Name, a.Name, b.Name, l.Float("lora_alpha"))
	if l.g.packed[sources] == "" {
		l.g.packed[sources] = l.g.constant(onnx.Tensor{Name: l.name + ".merged_weight", Shape: w.Shape, F32: nnlayer.MergeLoRA(l.Args, w.F32, a.F32, b.F32)})
	}
	return l.g.packed[sources]
}

// dotProductAttention exports scaled dot-product attention, including grouped-query attention. It uses the shape
// (batch, key heads, query heads per key head, length, head width). MatMul then broadcasts the keys and values across
// the query heads of a group.
func (l *layer) dotProductAttention() {
	heads := l.Int("heads")
	kvHeads, width := cmp.Or(l.Int("kv_heads"), heads), l.shape[1]/heads
	x, keys := slices.Clone(l.in[:len(l.in)-flag(l.Bool("mask"))]), l.shape[0]
	// A single input holds the queries, keys and values side by side.
	if len(x) == 1 {
		x = l.split("qkv", x[0], heads*width, kvHeads*width, kvHeads*width)
	} else {
		keys = l.inValues[1].Shape[0]
	}
	for i, shape := range [][]int{{l.shape[0], kvHeads, heads / kvHeads, width}, {keys, kvHeads, 1, width}, {keys, kvHeads, 1, width}} {
		x[i] = l.reshapePositions(x[i], l.inner("qkv"[i:i+1]), shape)
	}
	if frequencies := nnlayer.RoPEFrequencies(l.Args, width); frequencies != nil {
		l.rotate(x[:2], frequencies, width)
	}
	q := l.step("Transpose", "q heads", x[0:1], onnx.AttrInts("perm", 0, 2, 3, 1, 4))
	kT := l.step("Transpose", "k heads", x[1:2], onnx.AttrInts("perm", 0, 2, 3, 4, 1))
	v := l.step("Transpose", "v heads", x[2:3], onnx.AttrInts("perm", 0, 2, 3, 1, 4))
	scale := cmp.Or(l.Float("scale"), 1/math.Sqrt(float64(width)))
	scores := l.step("Mul", "scaled", []string{l.step("MatMul", "scores", []string{q, kT}), l.number("scale", float32(scale))})
	if len(x) > 3 {
		scores = l.addBias(scores, x[3], heads)
	}
	weights := l.attentionWeights(l.maskScores(scores, l.Int("window"), 1, 2), kvHeads)
	y := l.step("Transpose", "joined", []string{l.step("MatMul", "mixed", []string{weights, v})}, onnx.AttrInts("perm", 0, 3, 1, 2, 4))
	l.reshapePositions(y, l.out, l.shape)
}

// attentionWeights writes the softmax of the attention scores, after adding the layer's mask input if it has one. A
// query whose keys are all masked gets weights of 0, instead of NaN.
func (l *layer) attentionWeights(scores string, kvHeads int) string {
	if !l.Bool("mask") {
		return l.step("Softmax", "weights", []string{scores}, onnx.AttrInt("axis", -1))
	}
	last := len(l.in) - 1
	shape := l.inValues[last].Shape
	groups := min(shape[0], kvHeads)
	mask := l.reshape(l.in[last], l.inner("mask"), []int{groups, shape[0] / groups, shape[1], shape[2]})
	if l.sequence != nil {
		mask = l.atPositions("mask keys", mask, 0, 4, 2, 3, 1)
		if shape[1] > 1 {
			mask = l.atPositions("mask queries", mask, 0, 3, 2, 1, 4)
		}
	}
	scores = l.step("Add", "masked", []string{scores, mask})
	top := l.step("ReduceMax", "top", []string{scores}, onnx.AttrInts("axes", -1), onnx.AttrInt("keepdims", 1))
	blind := l.step("Greater", "is blind", []string{l.number("lowest finite", -math.MaxFloat32), top})
	return l.step("Where", "visible", []string{blind, l.number("zero", 0), l.step("Softmax", "weights", []string{scores}, onnx.AttrInt("axis", -1))})
}

// rotate applies rotary position embeddings (RoPE) to the queries and keys, and replaces their names in the given
// slice. Each has shape (batch, length, key heads, query heads per key head, head width). The rotated part of a head is
// split into two halves a and b, which become (a, b)·cos + (b, a)·(-sin, sin).
func (l *layer) rotate(values []string, frequencies []float32, width int) {
	half := len(frequencies)
	// Negate the frequencies of the first half. That gives its sines the minus sign, and leaves its cosines unchanged.
	signed := slices.Concat(frequencies, frequencies)
	for i := range half {
		signed[i] = -signed[i]
	}
	times := l.step("Cast", "times", []string{l.unsqueeze("head positions", l.positionNumbers(), 2, 3, 4)}, onnx.AttrInt("to", int(pb.TensorProto_FLOAT)))
	angles := []string{l.step("Mul", "angles", []string{times, l.numbers("frequencies", []int{2 * half}, signed)})}
	cos, sin := l.step("Cos", "cos", angles), l.step("Sin", "sin", angles)
	if l.Has("rope_scale") {
		scale := l.number("rope scale", float32(l.Float("rope_scale")))
		cos, sin = l.step("Mul", "scaled cos", []string{cos, scale}), l.step("Mul", "scaled sin", []string{sin, scale})
	}
	for i, x := range values {
		name, parts := fmt.Sprint("rope", i), []string{x}
		if 2*half < width {
			parts = l.split(name+" parts", x, 2*half, width-2*half)
		}
		x = parts[0]
		halves := l.split(name+" halves", x, half, half)
		swapped := l.step("Concat", name+" swapped", []string{halves[1], halves[0]}, onnx.AttrInt("axis", -1))
		values[i] = l.step("Add", name, []string{l.step("Mul", name+" cos", []string{x, cos}), l.step("Mul", name+" sin", []string{swapped, sin})})
		if len(parts) > 1 {
			values[i] = l.step("Concat", name+" whole", []string{values[i], parts[1]}, onnx.AttrInt("axis", -1))
		}
	}
}

// split divides the last axis into parts of the given sizes.
func (l *layer) split(name, x string, sizes ...int) (parts []string) {
	for i := range sizes {
		parts = append(parts, l.inner(fmt.Sprint(name, " ", i)))
	}
	l.step("Split", name, []string{x, l.ints(name+" sizes", sizes...)}, onnx.AttrInt("axis", -1))
	l.g.nodes[len(l.g.nodes)-1].Output = slices.Clone(parts)
	return parts
}

func (l *layer) rmsNorm() {
	mean := l.step("ReduceMean", "mean", []string{l.square()}, onnx.AttrInts("axes", -1), onnx.AttrInt("keepdims", 1))
	hat, scale := l.step("Div", "hat", []string{l.in[0], l.root(mean, l.Float("epsilon"))}), l.affine("weight", l.shape[len(l.shape)-1], 1)
	if l.Bool("zero_centered") && l.Bool("affine") {
		scale = l.step("Add", "scale", []string{scale, l.number("one", 1)})
	}
	l.last("Mul", []string{hat, scale})
}

func (l *layer) square() string { return l.step("Mul", "square", []string{l.in[0], l.in[0]}) }

func (l *layer) root(x string, epsilon float64) string {
	return l.step("Sqrt", "root", []string{l.step("Add", "positive", []string{x, l.number("epsilon", float32(epsilon))})})
}

// geluTanh exports the tanh approximation of GELU, in the equivalent form x·sigmoid(x·(a + b·x²)).
func (l *layer) geluTanh() {
	x, a := l.in[0], 2*math.Sqrt(2/math.Pi)
	factor := l.step("Add", "factor", []string{l.step("Mul", "scaled", []string{l.square(), l.number("b", float32(0.044715*a))}), l.number("a", float32(a))})
	l.last("Mul", []string{x, l.step("Sigmoid", "gate", []string{l.step("Mul", "logit", []string{x, factor})})})
}
