package importer

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Network is the result of importing an ONNX graph: its layers, their weights, and what is known about its input and
// output.
type Network struct {
	// Input gives the shape of one input record, and the vocabulary size if the input consists of tokens. Images are
	// channels-first, even if the file has them channels-last.
	Input nn.Value
	// Columns holds the names of the input features. It is nil if the file does not name them.
	Columns []string
	// Output is the network's output shape for one record.
	Output []int
	// Classes holds the class names, in the order of the output. It is nil if the file does not name them.
	Classes []string
	// Model lists the layers in the order in which they are computed.
	Model []nn.Node
	// Tensors holds the weights, named and shaped as in a model file for Model.
	Tensors []onnx.Tensor
	// Frozen lists the layers that will not be trained, because the importer assumed that one of their tensors is a
	// fixed buffer and not a parameter.
	Frozen []string
	// Untied lists the weights that layers share in the file, but that had to be imported as separate copies.
	Untied []Untied
	// Differences describes how the network differs from the original PyTorch module. It is empty unless PyTorch wrote
	// the file.
	Differences Differences
	// Foreign is true if the file was written by a program other than lockstep.
	Foreign bool
}

// Untied describes a tensor that two layers share in the ONNX file, in a way that lockstep's weight tying cannot
// express.
type Untied struct {
	Tensor string
	Layers [2]string
}

// maxRecord is the largest number of elements that a value may have per record.
const maxRecord = 1 << 27

// variable describes a value in the ONNX graph that depends on the network's input. Reshapes and transposes are applied
// lazily, so its shape may differ from the output shape of the layer that computes it.
type variable struct {
	layer      int      // layer is the index of the layer that computes the value, or -1 for the network's input.
	value      nn.Value // value has the per-record shape in which the next layer should see the data.
	layerShape []int    // layerShape is the per-record shape in which the producing layer really outputs the data.
	column     int      // column is the column of a token input that this value selects, or -1 if the value has all columns.
	// batchAxis is the position of the batch axis in the file. For example, it is 1 for (time, batch, features).
	batchAxis int
	// channelsLast is true if the value is channels-last in the file, although its layer outputs it channels-first.
	channelsLast bool
	states       bool // states is true if the value holds a unidirectional recurrent layer's hidden states for all time steps.
	// exclusive is true if this is the only use of the producing layer's output, under any name. Only then may the
	// consumer modify that layer, for example to add a bias.
	exclusive bool
	// merged is the value's full shape in the file if its batch axis was merged with another axis or squeezed away.
	// Otherwise it is nil.
	merged []int
}

// importer holds the state for converting the nodes of an ONNX graph to layers, one after the other.
type importer struct {
	m            *onnx.Model
	module       *torchModule // module describes the PyTorch module that the file was exported from. It is nil if that is unknown.
	nodes        []*pb.NodeProto
	constant     map[string]onnx.Tensor
	variables    map[string]variable
	sequences    map[string]pieces
	uses         map[string]int // uses counts the consumers of each value. The graph's output counts as a consumer.
	input        string
	output       string
	batchSize    int // batchSize is the file's fixed batch size, or the placeholder symbolicBatch if the batch size is dynamic.
	net          Network
	layers       []*importedLayer
	dynamicBatch bool
	dynamic      map[string][]bool // dynamic marks, for each constant, the elements that depend on the batch size.
	// reshaped caches the reshape and transpose layers that have been added, so that several consumers share them.
	reshaped map[string]variable
	named    map[string]bool
}

// Import converts an ONNX model to layers. The graph must have one input, whose first axis is the batch axis.
// Alternatively, it may have one input per table column, if it begins by concatenating them. It must have one output,
// although a classifier may also output its predicted class.
//
// The second argument is the shape of one input record, in the file's axis order. It may be nil if the file specifies
// that shape completely. Otherwise a nil shape gives ErrDynamicShape. Errors wrap onnx.ErrFormat, and identify any node
// that could not be converted.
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

// next converts the node at index i, along with any following nodes that belong to the same layer. It returns the
// number of nodes that it consumed.
func (im *importer) next(i int) (int, error) {
	im.fuse(i)
	n := im.nodes[i]
	if used, err := im.matchTemplate(i); used > 0 || err != nil {
		return used, err
	}
	return 1, im.readNode(n)
}

// readNode processes a single node. It folds the node if its inputs are constants, and converts it to a layer
// otherwise.
func (im *importer) readNode(n *pb.NodeProto) error {
	if domain := n.GetDomain(); domain != "" && domain != "ai.onnx" && domain != mlDomain {
		return im.fail(n, "operators of the domain %s are not supported", domain)
	}
	im.module.OmitFillers(n)
	o := &operator{im: im, node: n}
	o.readAttributes()
	if o.err != nil {
		return o.err
	}
	if o.isConstant() {
		o.fold()
	} else if read, ok := readers()[n.GetOpType()]; ok {
		o.restoreBatchAxis()
		read(o)
	} else {
		o.failf("lockstep has no layer for this operator")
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

// constants evaluates and removes the Constant nodes, and the Identity nodes that only rename a constant. Afterwards
// the operators of each layer are adjacent, as pattern matching requires.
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
	if n.GetName() == "" && len(n.GetOutput()) > 0 { // Node names are optional, so identify an unnamed node by its output.
		node = fmt.Sprintf("the node with output %q", n.GetOutput()[0])
	}
	return onnx.Malformed("%s (%s): %s", node, n.GetOpType(), fmt.Sprintf(format, args...))
}

// end finishes the import. It finds the layer that computes the graph's output, and assembles the network.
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
	if !ok {
		return im.fail(im.nodes[at], "the output %q cannot be imported, because it is a constant or another value that lockstep's layers "+
			"do not return", im.output)
	}
	if out.layer < 0 {
		return im.fail(im.nodes[at], "the output %q only repeats the graph's input, so there are no layers to import", im.output)
	}
	im.net.Output = out.layerShape
	im.assemble(out.layer)
	return nil
}

// add appends a layer with the given inputs to the network, and returns its output. title is the layer's name in the
// file. It returns an error if the layer does not accept the inputs' shapes or its tensors.
func (im *importer) add(title string, n nn.Node, tensors, sources []onnx.Tensor, in ...variable) (variable, error) {
	if len(in) == 0 {
		return variable{}, errors.New("it has no inputs")
	}
	values := make([]nn.Value, len(in))
	// Apply any pending reshapes, because a layer reads its inputs in the shape in which they were computed.
	for i, f := range in {
		var err error
		if in[i], err = im.reshape(f); err != nil {
			return variable{}, err
		}
		values[i] = f.value
	}
	n.Path = n.Kind
	_, fitted, err := layer.FitOne(n, im.net.Input, values...)
	if err != nil {
		return variable{}, err
	}
	n.Path = ""
	if out := shapes.Size(fitted.Out); out > maxRecord || out < 1 {
		return variable{}, fmt.Errorf("the output of the %s layer has shape %v per record, which is empty or exceeds the limit of %d values",
			n.Kind, fitted.Out, maxRecord)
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

// reshape applies a variable's pending reshape, by adding a layer if its shape differs from the producing layer's
// output shape. Because reshapes are deferred until here, several in a row become one layer or none.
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

// fits checks that the tensors have exactly the names and shapes that the layer requires.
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
		return fmt.Errorf("its %s tensor is missing", name)
	}
	return nil
}

// uniqueName derives an unused layer name from a node's name. It removes the suffixes that lockstep's exporter appends.
// It returns "" if the name is empty, too long or a number, because a number is the label of an unnamed layer.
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

// fromTensorFlow reports whether the file was converted from TensorFlow, which stores images channels-last.
func (im *importer) fromTensorFlow() bool {
	return im.m.Producer == "tf2onnx" || im.m.Producer == "keras2onnx"
}

// fromPyTorch reports whether PyTorch wrote the file. PyTorch preserves the names of parameters.
func (im *importer) fromPyTorch() bool { return im.m.Producer == "pytorch" }
