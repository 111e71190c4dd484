package exporter

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// These are the default names for a graph that has a single fixed-shape input or a single output.
const (
	inputName  = "input"
	outputName = "output"
)

// Port is an input or an output of a graph.
type Port struct {
	Name string
	// Shape lists the axis lengths as strings. It begins with "N", the batch size. A variable length also has a
	// symbolic name, such as "T".
	Shape []string
	// Integers is true if the element type is int64, and false if it is float32.
	Integers bool
}

// Ports returns the inputs and outputs of the ONNX graph that Write would produce for a network.
func Ports(plan *nn.Plan) (inputs, outputs []Port) {
	values, nodes := plan.Graph()
	lengths := make([]string, len(values))
	for i, in := range inputsOf(plan) {
		inputs, lengths[i] = append(inputs, in.ports...), in.length
	}
	for _, n := range nodes {
		lengths[n.Out] = lengths[n.In[0]]
	}
	for _, o := range outputsOf(plan) {
		outputs = append(outputs, newPort(o.name, values[o.value], lengths[o.value]))
	}
	return inputs, outputs
}

func newPort(name string, v nn.Value, length string) Port {
	p := Port{Name: name, Shape: []string{"N"}, Integers: v.Tokens > 0}
	for _, d := range v.Shape {
		p.Shape = append(p.Shape, strconv.Itoa(d))
	}
	if v.Variable {
		p.Shape[1] = length
	}
	return p
}

func (p Port) info() *pb.ValueInfoProto {
	shape, kind := &pb.TensorShapeProto{}, pb.TensorProto_FLOAT
	for _, d := range p.Shape {
		dim := &pb.TensorShapeProto_Dimension{Value: &pb.TensorShapeProto_Dimension_DimParam{DimParam: d}}
		if n, err := strconv.ParseInt(d, 10, 64); err == nil {
			dim.Value = &pb.TensorShapeProto_Dimension_DimValue{DimValue: n}
		}
		shape.Dim = append(shape.Dim, dim)
	}
	if p.Integers {
		kind = pb.TensorProto_INT64
	}
	return &pb.ValueInfoProto{Name: p.Name, Type: &pb.TypeProto{TensorType: &pb.TypeProto_Tensor{ElemType: int32(kind), Shape: shape}}}
}

// declare adds the declarations of the network's inputs and outputs to an ONNX graph.
func declare(g *pb.GraphProto, plan *nn.Plan) error {
	inputs, outputs := Ports(plan)
	taken := map[string]bool{}
	for i, p := range slices.Concat(inputs, outputs) {
		if taken[p.Name] {
			return fmt.Errorf("onnx: two inputs or outputs of the graph would be named %q; rename one in the job", p.Name)
		}
		taken[p.Name] = true
		if i < len(inputs) {
			g.Input = append(g.Input, p.info())
		} else {
			g.Output = append(g.Output, p.info())
		}
	}
	return nil
}

// input describes how one input of the network maps to inputs of the ONNX graph.
type input struct {
	// ports are the ONNX inputs. The first holds the values. A variable-length input also has an attention mask, and a
	// pair of texts then has token types.
	ports  []Port
	length string // length is the symbolic name of the input's variable length, or "" if its shape is fixed.
	// longest is the maximum sequence length for an input that holds only lengths, and 0 for any other input. A pack
	// layer reads such an input to turn padded data into variable-length sequences.
	longest int
}

// inputsOf describes the network's inputs, in the plan's order. Text inputs get the names that Hugging Face tokenizers
// use for their results, such as input_ids and attention_mask.
func inputsOf(plan *nn.Plan) []input {
	values, nodes := plan.Graph()
	values = values[:nodes[0].Out]
	variable := len(slices.DeleteFunc(slices.Clone(values), func(v nn.Value) bool { return !v.Variable }))
	inputs := make([]input, len(values))
	for i, v := range values {
		name := plan.Input().AllFeatures()[i].Name
		if len(values) == 1 {
			name = inputName
		}
		if !v.Variable {
			inputs[i].ports = []Port{newPort(name, v, "")}
			continue
		}
		if slices.ContainsFunc(nodes, func(n nn.GraphNode) bool { return n.Kind == "pack" && n.In[0] == i }) {
			inputs[i] = input{[]Port{{Name: name, Shape: []string{"N", "1"}, Integers: true}}, strconv.Itoa(v.Shape[0]), v.Shape[0]}
			continue
		}
		prefix := ""
		// With several variable-length inputs, prefix their ports with the input's name to keep them distinct.
		if variable > 1 {
			prefix = name + "_"
		}
		length := prefix + "T"
		perPosition := func(name string) Port { return Port{Name: prefix + name, Shape: []string{"N", length}, Integers: true} }
		ports := []Port{newPort(name, v, length), perPosition("attention_mask")}
		pair := v.Tokens > 0 && slices.Equal(v.Shape[1:], []int{2})
		if pair || len(v.Shape) == 1 {
			ports[0] = perPosition("input_ids")
		}
		if pair {
			ports = append(ports, perPosition("token_type_ids"))
		}
		inputs[i] = input{ports: ports, length: length}
	}
	return inputs
}

// write adds any operators that prepare the input for the layers, and returns the name of the resulting value. For a
// variable-length input, it also returns a description of the padding.
func (in input) write(g *graph) (string, *sequence) {
	x := in.ports[0].Name
	if in.length == "" {
		return x, nil
	}
	l := &layer{g: g, name: x}
	if in.longest > 0 {
		return l.sequenceOfLength(x, in.longest)
	}
	if len(in.ports) == 3 {
		column := func(name, x string) string { return l.unsqueeze(name, x, 2) }
		x = l.step("Concat", "pairs", []string{column("ids", x), column("types", in.ports[2].Name)}, onnx.AttrInt("axis", 2))
	}
	return x, &sequence{writer: l, mask: in.ports[1].Name}
}

// output is an output of the ONNX graph: its name, and the index of the plan's value that it returns.
type output struct {
	name  string
	value int
}

func outputsOf(plan *nn.Plan) []output {
	values, nodes := plan.Graph()
	var outputs []output
	for _, o := range plan.Outputs() {
		value := len(values) - 1
		if i := slices.IndexFunc(nodes, func(n nn.GraphNode) bool { return n.Name == o.Layer }); i >= 0 {
			value = nodes[i].Out
		}
		outputs = append(outputs, output{o.Name, value})
	}
	if len(outputs) == 1 {
		outputs[0].name = outputName
	}
	return outputs
}
