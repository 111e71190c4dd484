package exporter

import (
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/buckets"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// relativeBias exports a relative position bias. It precomputes a table with the biases for every distance, and looks
// up one row for each position.
func (l *layer) relativeBias() {
	heads, weight := l.Int("heads"), l.tensor("weight").F32
	var rows []float32
	for _, bucket := range buckets.ByDistance(l.shape[0], l.Int("buckets"), l.Int("max_distance")) {
		rows = append(rows, weight[int(bucket)*heads:][:heads]...)
	}
	at := l.step("Expand", "row", []string{l.unlessPadding("real position", l.positionNumbers()), l.step("Shape", "records", l.in[:1], onnx.AttrInt("end", 2))})
	l.last("Gather", []string{l.numbers("table", l.shape, rows), at}, onnx.AttrInt("axis", 0))
}

// unlessPadding zeroes the padded positions of an index tensor of shape (batch, length). Indices at those positions
// could otherwise be out of range for a table lookup.
func (l *layer) unlessPadding(name, x string) string {
	if l.sequence == nil {
		return x
	}
	return l.step("Mul", name, []string{x, l.sequence.mask})
}

// addBias adds a relative position bias to attention scores of shape (N, heads…, T, T), where N is the batch size and T
// the sequence length. The bias has shape (N, T, 2*heads): for each distance, it has one value per head and direction.
func (l *layer) addBias(scores, bias string, heads int) string {
	one, at := l.scalar("bias one", 1), l.unlessPadding("bias position", l.positionNumbers())
	pair := []string{l.unsqueeze("bias key", at, 1), l.unsqueeze("bias query", at, 2)}
	row := l.step("Abs", "bias distance", []string{l.step("Sub", "bias offset", pair)})
	// With left padding, the bias for distance 0 is at the first real position instead of at index 0, so offset the
	// lookup.
	if s := l.sequence; s != nil {
		begun := l.step("Min", "begun", []string{l.step("CumSum", "bias count", []string{s.mask, one}), one})
		first := l.step("ReduceSum", "left padding", []string{l.step("Sub", "not begun", []string{one, begun}), l.ints("bias axes", 1)}, onnx.AttrInt("keepdims", 1))
		first = l.step("Mul", "first real", []string{first, l.step("Min", "has positions", []string{s.lengths(), one})})
		row = l.step("Add", "bias row", []string{row, l.unsqueeze("bias start", first, 2)})
	}
	behind := l.step("Cast", "direction", []string{l.step("Greater", "is behind", pair)}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	index := l.step("Add", "bias index", []string{l.step("Add", "bias rows", []string{row, row}), behind})
	records := l.step("Concat", "bias shape", []string{l.step("Shape", "bias records", []string{bias}, onnx.AttrInt("end", 1)), l.ints("bias rest", 1, 1, 1)}, onnx.AttrInt("axis", 0))
	index = l.step("Expand", "bias indices", []string{l.unsqueeze("bias coordinate", index, 3), records})
	table := l.step("Reshape", "bias table", []string{bias, l.ints("bias table shape", 0, -1, heads)})
	picked := l.step("Transpose", "bias heads", []string{l.step("GatherND", "bias picked", []string{table, index}, onnx.AttrInt("batch_dims", 1))}, onnx.AttrInts("perm", 0, 3, 1, 2))
	return l.step("Add", "biased", []string{scores, l.step("Reshape", "bias groups", []string{picked, l.step("Shape", "scores shape", []string{scores})})})
}
