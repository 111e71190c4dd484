package exporter

import (
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// These constants identify the ONNX operator set that provides LabelEncoder.
const (
	mlDomain  = "ai.onnx.ml"
	mlVersion = 2
)

// Raw describes the preprocessing and postprocessing around a tabular network. It specifies how raw table rows are
// encoded as the network's inputs, and how its outputs become predictions.
type Raw struct {
	// Data holds the columns' encodings, as fitted to the training data. [Encodable] must return true for every column.
	Data *shard.Manifest
	// Missing lists the strings that mark a missing category.
	Missing []string
	// Heads has one entry for each output of the network.
	Heads []Head
}

// Head describes how one output of a network is converted to a prediction.
type Head struct {
	// Name is the prefix for the names of the resulting ONNX outputs.
	Name string
	// Activation is the ONNX operator that converts the output to probabilities, or "" for none.
	Activation string
	// Classes holds the class names of a classifier, and is nil for other outputs. The output has one number per class.
	// A binary classifier may instead have a single number, for the second class.
	Classes []string
	// Scale and Shift convert a regression output back to the units of the data. Each has one entry per number of the
	// output.
	Scale, Shift []float64
	// Levels is the number of quantiles that are predicted for each target, or 0 if the output does not hold quantiles.
	Levels int
}

// WriteRaw is like Write, but includes the preprocessing and postprocessing in the graph. The graph has one input for
// each column of the table, and returns predictions, as docs/reference/serving-and-export.md describes. Columns are
// encoded in float64, as in package dataset.
func WriteRaw(w io.Writer, plan *nn.Plan, tensors []onnx.Tensor, metadata map[string]string, raw Raw) error {
	file, err := export(plan, tensors)
	if err != nil {
		return err
	}
	network := file.Graph
	prefixNames(network)

	g := &rawGraph{GraphProto: &pb.GraphProto{Name: network.Name, Initializer: network.Initializer}, missing: raw.Missing}
	for i, f := range plan.Input().AllFeatures() {
		g.rename(g.encode(raw.Data.ColumnsOf(f.Name)), network.Input[i].Name)
	}
	g.Node = append(g.Node, network.Node...)

	_, outputs := Ports(plan)
	for i, h := range raw.Heads {
		g.predict(h, network.Output[i].Name, outputs[i].Shape[1] == "1")
	}

	for _, out := range g.Output {
		if slices.ContainsFunc(g.Input, func(in *pb.ValueInfoProto) bool { return in.Name == out.Name }) {
			return fmt.Errorf("onnx: cannot export the model, because the input column %q has the same name as one of its outputs; "+
				"rename the column, and train again", out.Name)
		}
	}
	file.Graph = g.GraphProto
	file.OpsetImport = append(file.OpsetImport, &pb.OperatorSetIdProto{Domain: mlDomain, Version: mlVersion})
	return writeFile(w, file, metadata)
}

// prefixNames adds a prefix to all value names in the network's graph, so that they cannot collide with column names.
func prefixNames(g *pb.GraphProto) {
	hidden := func(names []string) []string {
		names = slices.Clone(names) // Copy the slice first, because several nodes may share it.
		for i, name := range names {
			if name != "" { // An empty name marks an omitted optional value, and must stay empty.
				names[i] = "network/" + name
			}
		}
		return names
	}
	for _, n := range g.Node {
		n.Input, n.Output = hidden(n.Input), hidden(n.Output)
	}
	for _, t := range g.Initializer {
		t.Name = "network/" + t.Name
	}
	for _, v := range slices.Concat(g.Input, g.Output) {
		v.Name = "network/" + v.Name
	}
}

// rawGraph builds the preprocessing and postprocessing operators around a network. Its methods take and return the
// names of ONNX values.
type rawGraph struct {
	*pb.GraphProto
	missing []string
	values  int // values is the number of value names that have been generated so far.
}

// predict adds the operators and graph outputs that turn the network output y into a prediction. The last argument is
// true if y has only one number per record.
func (g *rawGraph) predict(h Head, y string, single bool) {
	if h.Activation != "" {
		y = g.op(h.Activation, y)
	}
	y = g.cast(y, pb.TensorProto_DOUBLE)

	if h.Classes == nil {
		y = g.op("Add", g.op("Mul", y, g.doubles(h.Scale...)), g.doubles(h.Shift...))
		if h.Levels > 0 {
			y = g.sorted(y, len(h.Scale)/h.Levels, h.Levels)
		}
		g.output(y, h.Name+"_values", pb.TensorProto_DOUBLE, "N", strconv.Itoa(len(h.Scale)))
		return
	}

	if single {
		y = g.concat(g.op("Sub", g.doubles(1), y), y)
	}
	best := g.node("ArgMax", []string{y}, onnx.AttrInt("axis", 1), onnx.AttrInt("keepdims", 0))
	classes := g.constant(&pb.TensorProto{DataType: int32(pb.TensorProto_STRING), Dims: []int64{int64(len(h.Classes))}, StringData: bytesOf(h.Classes)})
	g.output(g.op("Gather", classes, best), h.Name+"_class", pb.TensorProto_STRING, "N")
	g.output(y, h.Name+"_probabilities", pb.TensorProto_DOUBLE, "N", strconv.Itoa(len(h.Classes)))
}

// sorted sorts the predicted quantiles of each target, so that they never cross.
func (g *rawGraph) sorted(y string, targets, levels int) string {
	groups := g.op("Reshape", y, g.ints(0, targets, levels))
	y = g.node("TopK", []string{groups, g.ints(levels)}, onnx.AttrInt("largest", 0))

	topK := g.Node[len(g.Node)-1]
	// TopK must also have a second output, for the indices, which is not used.
	topK.Output = append(topK.Output, g.newName())
	return g.op("Reshape", y, g.ints(0, targets*levels))
}

func (g *rawGraph) newName() string {
	g.values++
	return "raw/" + strconv.Itoa(g.values)
}

func (g *rawGraph) node(kind string, inputs []string, attributes ...*pb.AttributeProto) string {
	name := g.newName()
	g.Node = append(g.Node, &pb.NodeProto{Name: name, OpType: kind, Input: inputs, Output: []string{name}, Attribute: attributes})
	return name
}

func (g *rawGraph) op(kind string, inputs ...string) string { return g.node(kind, inputs) }

func (g *rawGraph) cast(x string, to pb.TensorProto_DataType) string {
	return g.node("Cast", []string{x}, onnx.AttrInt("to", int(to)))
}

func (g *rawGraph) concat(parts ...string) string {
	if len(parts) == 1 {
		return parts[0]
	}
	return g.node("Concat", parts, onnx.AttrInt("axis", 1))
}

func (g *rawGraph) rename(x, name string) {
	g.op("Identity", x)
	g.Node[len(g.Node)-1].Output[0] = name
}

func (g *rawGraph) input(name string, kind pb.TensorProto_DataType, width string) string {
	g.Input = append(g.Input, typedInfo(name, kind, "N", width))
	return name
}

func (g *rawGraph) output(x, name string, kind pb.TensorProto_DataType, shape ...string) {
	g.rename(x, name)
	g.Output = append(g.Output, typedInfo(name, kind, shape...))
}

func typedInfo(name string, kind pb.TensorProto_DataType, shape ...string) *pb.ValueInfoProto {
	info := Port{Name: name, Shape: shape}.info()
	info.Type.TensorType.ElemType = int32(kind)
	return info
}

func (g *rawGraph) constant(t *pb.TensorProto) string {
	t.Name = g.newName()
	g.Initializer = append(g.Initializer, t)
	return t.Name
}

// doubles adds a constant float64 vector to the graph, and returns its name.
func (g *rawGraph) doubles(values ...float64) string {
	return g.constant(&pb.TensorProto{DataType: int32(pb.TensorProto_DOUBLE), Dims: []int64{int64(len(values))}, DoubleData: values})
}

// ints adds a constant int64 vector to the graph, and returns its name.
func (g *rawGraph) ints(values ...int) string {
	return g.constant(&pb.TensorProto{DataType: int32(pb.TensorProto_INT64), Dims: []int64{int64(len(values))}, Int64Data: onnx.AttrInts("", values...).Ints})
}

func bytesOf(words []string) [][]byte {
	all := make([][]byte, len(words))
	for i, w := range words {
		all[i] = []byte(w)
	}
	return all
}
