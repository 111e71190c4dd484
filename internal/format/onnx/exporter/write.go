package exporter

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	nnlayer "github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// These are the versions of the ONNX file format and of its operator set that exported files use.
const (
	irVersion    = 8
	opsetVersion = 17
)

// Producer is the producer name that is recorded in exported files.
const Producer = "lockstep"

// Write exports a network as an ONNX file, given its plan and the tensors of its model file. The graph computes the
// same function as Executor.Predict, for any batch size. [Ports] lists its inputs and outputs.
//
// Weights keep their names, and keep their layout unless the operator requires another. Tensors that the network does
// not use are ignored. The metadata is stored in the file for other programs to read. Write validates everything before
// it writes the first byte, and its output is deterministic.
func Write(w io.Writer, plan *nn.Plan, tensors []onnx.Tensor, metadata map[string]string) error {
	file, err := export(plan, tensors)
	if err != nil {
		return err
	}
	return writeFile(w, file, metadata)
}

func writeFile(w io.Writer, file *pb.ModelProto, metadata map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		file.MetadataProps = append(file.MetadataProps, &pb.StringStringEntryProto{Key: key, Value: metadata[key]})
	}
	if n := proto.Size(file); n > onnx.MaxBytes {
		return fmt.Errorf("onnx: the network needs %d bytes, but an ONNX file can hold at most %d", n, onnx.MaxBytes)
	}
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		return fmt.Errorf("onnx: %w", err)
	}
	_, err = w.Write(text)
	return err
}

// graph collects the operators and constants of the ONNX graph that is being built.
type graph struct {
	nodes     []*pb.NodeProto
	constants []onnx.Tensor
	known     map[string]bool // known holds the names of the constants that have already been added to the graph.
	// packed caches the constants that are built from several weights, so that tied layers share them. Its key is made
	// from the names of those weights.
	packed map[string]string
}

func newGraph() *graph { return &graph{known: map[string]bool{}, packed: map[string]string{}} }

// layer holds the state for exporting one layer. The names of its intermediate values begin with the layer's name and a
// slash.
type layer struct {
	nn.Args
	g         *graph
	name      string
	kind      string
	in        []string // in holds the names of the layer's input values.
	inValues  []nn.Value
	out       string
	shape     []int  // shape is the layer's output shape, without the batch axis.
	tokens    string // tokens is the name of the network's token input, which some layers read to find padding.
	tokenAxes int    // tokenAxes is the rank of the network's token input, without the batch axis.
	// sequence describes the padding of the layer's first input. It is nil if that input has a fixed length.
	sequence *sequence
	params   []nn.Param
	// program holds the layer's primitive operations. It is nil unless the layer is composed of autodiff primitives.
	program *autodiff.Program
	// tensor looks up one of the layer's tensors by its local name, such as "weight".
	tensor func(name string) onnx.Tensor
}

// export builds the ONNX model for a network, by translating its layers one by one.
func export(plan *nn.Plan, tensors []onnx.Tensor) (*pb.ModelProto, error) {
	byName, err := check(plan, tensors)
	if err != nil {
		return nil, err
	}
	values, nodes := plan.Graph()
	g, names, sequences := newGraph(), make([]string, len(values)), make([]*sequence, len(values))
	for i, in := range inputsOf(plan) {
		names[i], sequences[i] = in.write(g)
	}
	for _, o := range outputsOf(plan) {
		names[o.value] = o.name
	}
	for _, n := range nodes {
		names[n.Out] = cmp.Or(names[n.Out], n.Name+"/y")
		l := &layer{Args: n.Args, g: g, name: n.Name, kind: n.Kind, out: names[n.Out], shape: values[n.Out].Shape, tokens: inputName, tokenAxes: len(values[0].Shape),
			sequence: sequences[n.In[0]], params: n.Params, program: programOf(n.Layer),
			tensor: func(name string) onnx.Tensor { return byName[tensorName(n, name)] }}
		for _, v := range n.In {
			l.in, l.inValues = append(l.in, names[v]), append(l.inValues, values[v])
		}
		if !l.write() {
			return nil, fmt.Errorf("onnx: layer %q: %s cannot be exported", n.Name, n.Kind)
		}
		if values[n.Out].Variable {
			sequences[n.Out] = l.sequence
		}
	}
	file := &pb.ModelProto{IrVersion: irVersion, ProducerName: Producer, OpsetImport: []*pb.OperatorSetIdProto{{Version: opsetVersion}},
		Graph: &pb.GraphProto{Name: "lockstep", Node: g.nodes}}
	for _, t := range g.constants {
		file.Graph.Initializer = append(file.Graph.Initializer, onnx.Encode(t))
	}
	return file, declare(file.Graph, plan)
}

// write adds the layer's operators to the graph. It returns false if this kind of layer cannot be exported.
func (l *layer) write() bool {
	write, ok := operators()[l.kind]
	// A variable-length value keeps its sequence axis first, and later layers expect that, so the transpose is skipped.
	if l.kind == "transpose" && l.sequence != nil {
		write, ok = operators()["identity"]
	}
	switch {
	case ok:
		write(l)
	case l.program != nil:
		l.compose()
	}
	return ok || l.program != nil
}

// tensorName converts the local name of a layer's tensor, such as "weight", to its full name in a model file. It
// returns "" if the layer has no such tensor.
func tensorName(n nn.GraphNode, name string) string {
	if i := slices.IndexFunc(n.Params, func(p nn.Param) bool { return p.Name == name }); i >= 0 {
		return n.ParamNames[i]
	}
	if i := slices.IndexFunc(n.Buffers, func(b nnlayer.Buffer) bool { return b.Name == name }); i >= 0 {
		return n.BufferNames[i]
	}
	return ""
}

// check verifies that every tensor that the network needs is present and has the right shape. It returns the tensors
// indexed by name.
func check(plan *nn.Plan, tensors []onnx.Tensor) (map[string]onnx.Tensor, error) {
	byName := make(map[string]onnx.Tensor, len(tensors))
	for _, t := range tensors {
		byName[t.Name] = t
	}
	inputs, outputs := Ports(plan)
	// Rename any tensor that has the name of a graph input or output, because ONNX has one namespace for all of them.
	for _, p := range slices.Concat(inputs, outputs) {
		if t, ok := byName[p.Name]; ok {
			t.Name += "/tensor"
			byName[p.Name] = t
		}
	}
	_, nodes := plan.Graph()
	need := func(name string, shape []int) error {
		t, ok := byName[name]
		n := 1
		for _, d := range shape {
			n *= d
		}
		switch {
		case !ok:
			return fmt.Errorf("onnx: tensor %q is missing", name)
		case !slices.Equal(t.Shape, shape) || len(t.F32) != n:
			return fmt.Errorf("onnx: tensor %q has shape %v; the network needs %v of float32", name, t.Shape, shape)
		}
		return nil
	}
	for _, n := range nodes {
		for _, p := range n.Params {
			if err := need(tensorName(n, p.Name), p.Shape); err != nil {
				return nil, err
			}
		}
		for _, b := range n.Buffers {
			if err := need(tensorName(n, b.Name), b.Shape); err != nil {
				return nil, err
			}
		}
	}
	return byName, nil
}

// constant adds a constant to the graph unless it is already there, and returns its name.
func (g *graph) constant(t onnx.Tensor) string {
	if !g.known[t.Name] {
		g.known[t.Name] = true
		g.constants = append(g.constants, t)
	}
	return t.Name
}

// inner prefixes a name with the layer's name, to make it unique in the graph.
func (l *layer) inner(name string) string { return l.name + "/" + name }

// op adds an operator to the graph, and returns the name of its output.
func (l *layer) op(kind, out string, inputs []string, attributes ...*pb.AttributeProto) string {
	name := out
	if out == l.out {
		name = l.inner("y")
	}
	l.g.nodes = append(l.g.nodes, &pb.NodeProto{Name: name, OpType: kind, Input: inputs, Output: []string{out}, Attribute: attributes})
	return out
}

// step adds an operator that computes an intermediate value of the layer, and returns that value's name. It is not
// inlined, because it has so many callers that inlining would only slow down the build.
//
//go:noinline
func (l *layer) step(kind, out string, inputs []string, attributes ...*pb.AttributeProto) string {
	return l.op(kind, l.inner(out), inputs, attributes...)
}

// last adds the operator that computes the layer's output.
func (l *layer) last(kind string, inputs []string, attributes ...*pb.AttributeProto) {
	l.op(kind, l.out, inputs, attributes...)
}

// weight adds one of the layer's tensors to the graph unchanged, and returns the constant's name.
func (l *layer) weight(name string) string {
	return l.g.constant(l.tensor(name))
}

// affine adds a normalization layer's weight or bias to the graph. If the layer has no learned parameters, it adds a
// vector of n copies of the given value instead.
func (l *layer) affine(name string, n int, value float32) string {
	if l.Bool("affine") {
		return l.weight(name)
	}
	return l.numbers(name, []int{n}, slices.Repeat([]float32{value}, n))
}

// ints adds a constant int64 vector, such as a shape, and returns its name.
func (l *layer) ints(name string, values ...int) string {
	t := onnx.Tensor{Name: l.inner(name), Shape: []int{len(values)}, I64: make([]int64, len(values))}
	for i, v := range values {
		t.I64[i] = int64(v)
	}
	return l.g.constant(t)
}

func (l *layer) scalar(name string, value int) string {
	return l.g.constant(onnx.Tensor{Name: l.inner(name), Shape: []int{}, I64: []int64{int64(value)}})
}

// unsqueeze inserts axes of length 1.
func (l *layer) unsqueeze(name, x string, axes ...int) string {
	return l.step("Unsqueeze", name, []string{x, l.ints(name+" axes", axes...)})
}

// number adds a constant float32 scalar, and returns its name.
func (l *layer) number(name string, value float32) string {
	return l.numbers(name, []int{}, []float32{value})
}

func (l *layer) numbers(name string, shape []int, values []float32) string {
	return l.g.constant(onnx.Tensor{Name: l.inner(name), Shape: shape, F32: values})
}

// bools adds a constant boolean tensor, and returns its name.
func (l *layer) bools(name string, shape []int, values []byte) string {
	return l.g.constant(onnx.Tensor{Name: l.inner(name), Shape: shape, U8: values})
}
