package onnx

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Network describes a graph as layers.
type Network struct {
	// Input is the shape of a record, and the size of the vocabulary if records are tokens.
	// Pictures have their channels first, even if the file has them last.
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
	Tensors []Tensor
}

// manyRecords stands for the number of records, which may be any, where a file computes
// shapes. It is unlikely to be the length of another axis.
const manyRecords = 31

// maxRecord is the largest number of elements that a value may have per record.
const maxRecord = 1 << 27

// flow is a value of the graph that depends on the input.
type flow struct {
	layer  int      // that gives it, -1 for the input
	value  nn.Value // as the next layer sees it
	given  []int    // the shape that the layer gives
	column int      // of the tokens, -1 for all
	at     int      // the axis of the records in the file: 1 for (steps, N, numbers)
	last   bool     // the file has the channels last, the layer has them first
	states bool     // of a recurrent layer in one direction, which nothing else reads
	merged []int    // the shape of the batch if the records share an axis with something else, else nil
}

// importer turns the operators of a graph into layers, one after the other.
type importer struct {
	m         *Model
	nodes     []*pb.NodeProto
	constant  map[string]Tensor
	flows     map[string]flow
	sequences map[string]pieces
	uses      map[string]int // of a value, the graph's output included
	input     string
	output    string
	records   int // the length of the axis of the records
	net       Network
	weights   [][]Tensor      // of each layer, with the layer's own names
	reshaped  map[string]flow // flows in another shape that have a layer
	named     map[string]bool
}

// Network turns the graph into layers. The graph must have one input, whose first axis is
// that of the records, and one output; a classifier may also output the class that it
// chooses. record is the shape of a record in the file. It may be nil unless the file leaves
// the shape open (ErrOpen). Errors wrap ErrFormat and name the node that is no layer.
func (m *Model) Network(record []int) (*Network, error) {
	im := &importer{m: m, nodes: m.graph.GetNode(), constant: map[string]Tensor{}, flows: map[string]flow{}, sequences: map[string]pieces{},
		reshaped: map[string]flow{}, named: map[string]bool{"input": true}}
	for _, t := range m.tensors {
		im.constant[t.Name] = t
	}
	for _, step := range []func() error{im.refuse, im.constants, im.findOutput, func() error { return im.findInput(record) }} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	im.simplify()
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
	n := im.nodes[i]
	if used, err := im.composite(i); used > 0 || err != nil {
		return used, err
	}
	return 1, im.single(n)
}

// single reads an operator that computes a constant or is a whole layer.
func (im *importer) single(n *pb.NodeProto) error {
	if len(n.GetOutput()) == 0 || n.GetOutput()[0] == "" {
		return im.fail(n, "it has no output")
	}
	if domain := n.GetDomain(); domain != "" && domain != "ai.onnx" && domain != classicDomain {
		return im.fail(n, "it is an operator of %s", domain)
	}
	o := &operator{im: im, node: n}
	if err := o.readAttributes(); err != nil {
		return err
	}
	if o.isConstant() {
		o.fold()
	} else if read, ok := readers()[n.GetOpType()]; ok {
		read(o)
	} else {
		o.failf("it is not one of lockstep's layers")
	}
	return o.finish()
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
		if err := im.single(n); err != nil {
			return err
		}
	}
	im.nodes = rest
	return nil
}

func (im *importer) fail(n *pb.NodeProto, format string, args ...any) error {
	return malformed("node %q (%s): %s", n.GetName(), n.GetOpType(), fmt.Sprintf(format, args...))
}

// end checks that the last layer computes the output, and names the tensors.
func (im *importer) end() error {
	out, ok := im.flows[im.output]
	if ok {
		var err error
		if out, err = im.outputOf(out); err != nil {
			return malformed("output %q: %v", im.output, err)
		}
	}
	if !ok || out.layer != len(im.net.Model)-1 || out.layer < 0 || out.at != 0 {
		return malformed("output %q is not what the last layer gives", im.output)
	}
	im.net.Output = out.given
	for i, tensors := range im.weights {
		prefix := im.net.Model[i].Name
		if prefix == "" {
			prefix = strconv.Itoa(i)
		}
		for _, t := range tensors {
			t.Name = prefix + "." + t.Name
			im.net.Tensors = append(im.net.Tensors, t)
		}
	}
	return nil
}

// add appends a layer that reads the flows and returns its output. title is its name in the
// file. The error says why the layer does not fit.
func (im *importer) add(title string, n nn.Node, tensors []Tensor, in ...flow) (flow, error) {
	values := make([]nn.Value, len(in))
	for i, f := range in {
		var err error
		if in[i], err = im.reshape(f); err != nil {
			return flow{}, err
		}
		values[i] = f.value
	}
	n.Path = n.Kind
	_, fitted, err := nn.FitLayer(n, im.net.Input, values...)
	if err != nil {
		return flow{}, err
	}
	n.Path = ""
	if out := size(fitted.Out); out > maxRecord || out < 1 {
		return flow{}, fmt.Errorf("%s gives %v, more than %d numbers a record", n.Kind, fitted.Out, maxRecord)
	}
	if err := fits(fitted, tensors); err != nil {
		return flow{}, err
	}
	for i := range in {
		if in[i].layer != len(im.net.Model)-1 || len(in) > 1 {
			n.From = append(n.From, im.refer(in[i].layer))
		}
	}
	if len(tensors) > 0 {
		n.Name = im.free(title)
	}
	im.net.Model = append(im.net.Model, n)
	im.weights = append(im.weights, tensors)
	out := flow{layer: len(im.net.Model) - 1, value: nn.Value{Shape: fitted.Out}, given: fitted.Out, column: -1}
	if fitted.Alias {
		out.value.Tokens = values[0].Tokens
	}
	return out, nil
}

// reshape adds a layer that gives f the shape that the file expects, if f does not have it
// yet. Several changes of shape in a row thus become one layer or none.
func (im *importer) reshape(f flow) (flow, error) {
	shape := f.value.Shape
	if slices.Equal(shape, f.given) {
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
	f.value.Shape = f.given
	out, err := im.add("", n, nil, f)
	if err == nil {
		im.reshaped[key] = out
	}
	return out, err
}

// fits checks that the tensors are those that a layer needs.
func fits(f nn.Fitted, tensors []Tensor) error {
	shapes := map[string][]int{}
	for _, p := range f.Params {
		shapes[p.Name] = p.Shape
	}
	for _, b := range f.Buffers {
		shapes[b.Name] = b.Shape
	}
	for _, t := range tensors {
		if want, ok := shapes[t.Name]; !ok || !slices.Equal(t.Shape, want) || len(t.F32) != size(want) {
			return fmt.Errorf("its %s has shape %v; expected %v of float32", t.Name, t.Shape, want)
		}
		delete(shapes, t.Name)
	}
	for name := range shapes {
		return fmt.Errorf("it has no constant %s", name)
	}
	return nil
}

// refer returns the name of a layer, and first gives it one if it has none.
func (im *importer) refer(layer int) string {
	if layer < 0 {
		return "input"
	}
	n := &im.net.Model[layer]
	if n.Name == "" {
		n.Name = im.free(fmt.Sprintf("%s_%d", n.Kind, layer))
	}
	return n.Name
}

// free returns an unused name for a layer that resembles title, or "" if title is unusable or
// a number, which stands for a layer without a name. It drops what Write appends to names.
func (im *importer) free(title string) string {
	title = strings.TrimSuffix(strings.TrimSuffix(title, "/y"), "/weight x")
	title = strings.Map(func(r rune) rune {
		switch {
		case r == '/':
			return '.'
		case r == '_' || r == '.' || r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z':
			return r
		}
		return '_'
	}, strings.Trim(scope(title), "/"))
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
