package importer

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Network describes a graph as layers.
type Network struct {
	// Input is the shape of a record, and the size of the vocabulary if records are tokens.
	// Images have their channels first, even if the file has them last.
	Input nn.Value
	// Columns names the numbers of a record; nil if the file does not.
	Columns []string
	// Output is the shape of what the network gives for a record.
	Output []int
	// Classes names the classes in the order of the output; nil if the file does not.
	Classes []string
	// Model lists the layers in the order in which they are computed.
	Model []nn.Node
	// Tensors holds the weights, named and shaped as in a model file for Model.
	Tensors []onnx.Tensor
	// Frozen names the layers that hold a tensor of the file which is taken for a fixed buffer.
	Frozen []string
	// Untied lists the shared weights of which each layer has its own copy.
	Untied []Untied
	// Differences is empty unless PyTorch wrote the file.
	Differences Differences
	// Foreign is set if another program than lockstep wrote the file.
	Foreign bool
}

// Untied is a tensor that two layers of a file share in a way that a job cannot express.
type Untied struct {
	Tensor string
	Layers [2]string
}

// maxRecord is the largest number of elements that a value may have per record.
const maxRecord = 1 << 27

// variable is a value of the graph that depends on the input.
type variable struct {
	layer        int      // the index of its layer, -1 for the input
	value        nn.Value // as the next layer sees it
	layerShape   []int    // the output shape of that layer
	column       int      // the selected column of the tokens, -1 for all
	batchAxis    int      // the batch axis in the file: 1 for (steps, N, numbers)
	channelsLast bool     // the file has the channels last, the layer has them first
	states       bool     // it holds all states of a unidirectional recurrent layer
	// exclusive is set if nothing else reads the output of the layer, under any name. Only then
	// may the reader change the layer.
	exclusive bool
	merged    []int // the shape in the file if the batch axis was merged or squeezed, else nil
}

// importer turns the operators of a graph into layers, one after the other.
type importer struct {
	m            *onnx.Model
	module       *torchModule // nil unless the file describes a PyTorch module
	nodes        []*pb.NodeProto
	constant     map[string]onnx.Tensor
	variables    map[string]variable
	sequences    map[string]pieces
	uses         map[string]int // of a value, the graph's output included
	input        string
	output       string
	batchSize    int // symbolicBatch if the batch axis is dynamic
	net          Network
	layers       []*importedLayer
	dynamicBatch bool
	dynamic      map[string][]bool   // the elements of constants that depend on the batch size
	reshaped     map[string]variable // variables in another shape that have a layer
	named        map[string]bool
}

// Import turns the graph of m into layers. The graph must have one input, whose first axis is
// the batch axis, and one output; a classifier may also output the class that it
// chooses. record is the shape of a record in the file. It may be nil unless the file leaves
// the shape open (ErrDynamicShape). Errors wrap ErrFormat and name the node that has no layer.
func Import(m *onnx.Model, record []int) (*Network, error) {
	im := &importer{m: m, nodes: slices.Clone(m.Graph.GetNode()), dynamic: map[string][]bool{}, constant: map[string]onnx.Tensor{}, variables: map[string]variable{}, sequences: map[string]pieces{},
		reshaped: map[string]variable{}, named: map[string]bool{"input": true}}
	im.net.Foreign = m.Producer != exporter.Producer
	for _, t := range m.Tensors() {
		im.constant[t.Name] = t
	}
	for _, step := range []func() error{im.refuseOtherModels, im.checkOutputs, im.constants, im.restoreModule, im.findOutput, func() error { return im.findInput(record) }} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	im.countUses()
	for i := 0; i < len(im.nodes); {
		used, err := im.next(i)
		if err != nil {
			return nil, err
		}
		i += used
	}
	if err := im.end(); err != nil {
		return nil, err
	}
	return &im.net, nil
}

// next reads the operators from i on that make up one layer and returns their number.
func (im *importer) next(i int) (int, error) {
	im.fuse(i)
	n := im.nodes[i]
	if used, err := im.matchTemplate(i); used > 0 || err != nil {
		return used, err
	}
	return 1, im.readNode(n)
}

// readNode reads an operator that computes a constant or is a whole layer.
func (im *importer) readNode(n *pb.NodeProto) error {
	if domain := n.GetDomain(); domain != "" && domain != "ai.onnx" && domain != mlDomain {
		return im.fail(n, "it is an operator of %s", domain)
	}
	im.module.OmitFillers(n)
	o := &operator{im: im, node: n}
	if o.readAttributes(); o.err != nil {
		return o.err
	}
	if o.isConstant() {
		o.fold()
	} else if read, ok := readers()[n.GetOpType()]; ok {
		o.restoreBatchAxis()
		read(o)
	} else {
		o.failf("it is not one of lockstep's layers")
	}
	return o.finish()
}

// checkOutputs checks that every node has an output, and that no value is defined twice.
func (im *importer) checkOutputs() error {
	defined := map[string]bool{}
	for _, in := range im.m.Graph.GetInput() {
		defined[in.GetName()] = true
	}
	if _, ok := im.constant[""]; ok || defined[""] {
		return onnx.Malformed("an input or initializer has no name")
	}
	for _, n := range im.nodes {
		optional := slices.Contains([]string{"RNN", "LSTM", "GRU"}, n.GetOpType())
		if len(n.GetOutput()) == 0 || n.GetOutput()[0] == "" && !optional {
			return im.fail(n, "it has no output")
		}
		for _, out := range n.GetOutput() {
			if _, known := im.constant[out]; known || defined[out] {
				return im.fail(n, "its output %q is already defined", out)
			}
			defined[out] = out != ""
		}
	}
	return nil
}

// constants reads the nodes that only name constants and removes them, so that the operators
// of a layer follow one another.
func (im *importer) constants() error {
	var rest []*pb.NodeProto
	for _, n := range im.nodes {
		names := n.GetOpType() == "Constant" || n.GetOpType() == "Identity"
		if o := (&operator{im: im, node: n}); !names || !o.isConstant() {
			rest = append(rest, n)
			continue
		}
		if err := im.readNode(n); err != nil {
			return err
		}
	}
	im.nodes = rest
	return nil
}

func (im *importer) fail(n *pb.NodeProto, format string, args ...any) error {
	node := fmt.Sprintf("node %q", n.GetName())
	if n.GetName() == "" && len(n.GetOutput()) > 0 { // names are optional
		node = fmt.Sprintf("the node with output %q", n.GetOutput()[0])
	}
	return onnx.Malformed("%s (%s): %s", node, n.GetOpType(), fmt.Sprintf(format, args...))
}

// end finds the layer that computes the output, and assembles the network.
func (im *importer) end() error {
	at := slices.IndexFunc(im.nodes, func(n *pb.NodeProto) bool { return slices.Contains(n.GetOutput(), im.output) })
	if at < 0 {
		return onnx.Malformed("no node computes its output %q from the input", im.output)
	}
	out, ok := im.variables[im.output]
	if out.batchAxis != 0 {
		return im.fail(im.nodes[at], "the first axis of the output %q is not the batch axis", im.output)
	}
	if ok {
		var err error
		if out, err = im.outputOf(out); err != nil {
			return im.fail(im.nodes[at], "%v", err)
		}
	}
	if !ok || out.layer < 0 {
		return im.fail(im.nodes[at], "no layer computes the output %q", im.output)
	}
	im.net.Output = out.layerShape
	im.assemble(out.layer)
	return nil
}

// add appends a layer that reads the variables and returns its output. title is its name in the
// file. The error says why the layer does not fit.
func (im *importer) add(title string, n nn.Node, tensors, sources []onnx.Tensor, in ...variable) (variable, error) {
	if len(in) == 0 {
		return variable{}, errors.New("it has no inputs")
	}
	values := make([]nn.Value, len(in))
	for i, f := range in {
		var err error
		if in[i], err = im.reshape(f); err != nil {
			return variable{}, err
		}
		values[i] = f.value
	}
	n.Path = n.Kind
	_, fitted, err := nn.FitLayer(n, im.net.Input, values...)
	if err != nil {
		return variable{}, err
	}
	n.Path = ""
	if out := shapes.Size(fitted.Out); out > maxRecord || out < 1 {
		return variable{}, fmt.Errorf("%s gives %v, more than %d numbers a record", n.Kind, fitted.Out, maxRecord)
	}
	if err := fits(fitted, tensors); err != nil {
		return variable{}, err
	}
	l := &importedLayer{Node: n, inputs: fill(len(in), func(i int) int { return in[i].layer }), tensors: tensors, hasBuffers: len(fitted.Buffers) > 0}
	if len(tensors) > 0 {
		l.Name, l.sources = im.uniqueName(title), sources
	}
	im.layers = append(im.layers, l)
	out := variable{layer: len(im.layers) - 1, exclusive: true, value: nn.Value{Shape: fitted.Out, Padding: fitted.Padding}, layerShape: fitted.Out, column: -1}
	if fitted.Alias {
		out.value.Tokens = values[0].Tokens
	}
	return out, nil
}

// reshape adds a layer that gives f the shape that the file expects, if f does not have it
// yet. Several changes of shape in a row thus become one layer or none.
func (im *importer) reshape(f variable) (variable, error) {
	shape := f.value.Shape
	if slices.Equal(shape, f.layerShape) {
		return f, nil
	}
	key := fmt.Sprint(f.layer, shape)
	if known, ok := im.reshaped[key]; ok {
		return known, nil
	}
	n := nn.Node{Kind: "flatten"}
	if len(shape) != 1 {
		n = nn.Node{Kind: "reshape", Fields: map[string]any{"shape": fill(len(shape), func(i int) any { return int64(shape[i]) })}}
	}
	f.value.Shape = f.layerShape
	out, err := im.add("", n, nil, nil, f)
	if err == nil {
		im.reshaped[key] = out
	}
	return out, err
}

// fits checks that the tensors are those that a layer needs.
func fits(f nn.Fitted, tensors []onnx.Tensor) error {
	shapeOf := map[string][]int{}
	for _, p := range f.Params {
		shapeOf[p.Name] = p.Shape
	}
	for _, b := range f.Buffers {
		shapeOf[b.Name] = b.Shape
	}
	for _, t := range tensors {
		if want, ok := shapeOf[t.Name]; !ok || !slices.Equal(t.Shape, want) || len(t.F32) != shapes.Size(want) {
			return fmt.Errorf("its %s has shape %v; expected %v of float32", t.Name, t.Shape, want)
		}
		delete(shapeOf, t.Name)
	}
	for name := range shapeOf {
		return fmt.Errorf("it has no constant %s", name)
	}
	return nil
}

// uniqueName returns an unused name for a layer that resembles title, or "" if title is unusable or
// a number, which stands for a layer without a name. It drops what Write appends to names.
func (im *importer) uniqueName(title string) string {
	title = strings.TrimSuffix(strings.TrimSuffix(title, "/y"), "/weight x")
	title = strings.Map(func(r rune) rune {
		switch {
		case r == '/':
			return '.'
		case r == '_' || r == '.' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z':
			return r
		}
		return '_'
	}, strings.Trim(scopeOf(title), "/"))
	if _, err := strconv.Atoi(title); err == nil || title == "" || len(title) > 64 {
		return ""
	}
	name := title
	for i := 2; im.named[name]; i++ {
		name = fmt.Sprintf("%s_%d", title, i)
	}
	im.named[name] = true
	return name
}

// fromTensorFlow reports whether TensorFlow wrote the file; its images are (height, width, channels).
func (im *importer) fromTensorFlow() bool {
	return im.m.Producer == "tf2onnx" || im.m.Producer == "keras2onnx"
}

// fromPyTorch reports whether PyTorch wrote the file; its parameters keep their names.
func (im *importer) fromPyTorch() bool { return im.m.Producer == "pytorch" }
