package importer

import (
	"cmp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// operator is a node while it is being read. It keeps the first error; after that its methods
// return zero values.
type operator struct {
	im           *importer
	node         *pb.NodeProto
	attributes   map[string]*pb.AttributeProto
	module       string        // the PyTorch name of the layer that the weights belong to
	sources      []onnx.Tensor // the constants that were read as weights
	allowDynamic bool          // constants may depend on the batch size
	overrides    []onnx.Tensor // replace the first constant inputs
	unbatched    bool          // the input has lost its batch axis of length 1, and so does the output
	err          error
}

func (o *operator) readAttributes() {
	o.attributes = map[string]*pb.AttributeProto{}
	for _, a := range o.node.GetAttribute() {
		if o.attributes[a.GetName()] != nil {
			o.failf("two attributes are named %q", a.GetName())
		}
		o.attributes[a.GetName()] = a
	}
}

func (o *operator) failf(format string, args ...any) {
	if o.err == nil {
		o.err = o.im.fail(o.node, format, args...)
	}
}

// finish returns the first error. An attribute that no method has read is one too, because its
// effect would be lost.
func (o *operator) finish() error {
	if o.err != nil {
		return o.err
	}
	for name := range o.attributes {
		return o.im.fail(o.node, "its attribute %q is not supported", name)
	}
	return nil
}

// attribute removes and returns an attribute, which must have the given type; nil if the node
// does not have it.
func (o *operator) attribute(name string, kind pb.AttributeProto_AttributeType) *pb.AttributeProto {
	a := o.attributes[name]
	delete(o.attributes, name)
	// Old files do not say the type.
	if a != nil && a.GetType() != kind && a.GetType() != pb.AttributeProto_UNDEFINED {
		o.failf("its attribute %q is of type %v, not %v", name, a.GetType(), kind)
		return nil
	}
	return a
}

func (o *operator) int(name string, fallback int) int {
	if a := o.attribute(name, pb.AttributeProto_INT); a != nil {
		return int(a.GetI())
	}
	return fallback
}

func (o *operator) float(name string, fallback float32) float32 {
	if a := o.attribute(name, pb.AttributeProto_FLOAT); a != nil {
		return a.GetF()
	}
	return fallback
}

// floats returns a list of numbers, or nil if the node does not have it.
func (o *operator) floats(name string) []float32 {
	if a := o.attribute(name, pb.AttributeProto_FLOATS); a != nil {
		return a.GetFloats()
	}
	return nil
}

func (o *operator) strings(name string) []string {
	if a := o.attribute(name, pb.AttributeProto_STRINGS); a != nil {
		return fill(len(a.GetStrings()), func(i int) string { return string(a.GetStrings()[i]) })
	}
	return nil
}

func (o *operator) string(name, fallback string) string {
	if a := o.attribute(name, pb.AttributeProto_STRING); a != nil {
		return string(a.GetS())
	}
	return fallback
}

// ints returns a list as long as the default, or of any length if that is nil.
func (o *operator) ints(name string, fallback []int) []int {
	a := o.attribute(name, pb.AttributeProto_INTS)
	if a == nil {
		return fallback
	}
	v := fill(len(a.GetInts()), func(i int) int { return int(a.GetInts()[i]) })
	if fallback != nil && len(v) != len(fallback) {
		o.failf("its attribute %q has %d numbers; expected %d", name, len(v), len(fallback))
		return fallback
	}
	return v
}

// want refuses any value of an attribute but the one that the layer implements.
func (o *operator) want(name string, v int) {
	if got := o.int(name, v); got != v {
		o.failf("its attribute %q is %d; only %d is supported", name, got, v)
	}
}

// has reports whether the node has input i.
func (o *operator) has(i int) bool {
	return i < len(o.node.GetInput()) && o.node.GetInput()[i] != ""
}

// constant returns input i, which must be a constant.
func (o *operator) constant(i int) onnx.Tensor {
	if i < len(o.overrides) {
		return o.overrides[i]
	}
	name := ""
	if o.has(i) {
		name = o.node.GetInput()[i]
	}
	t, ok := o.im.constant[name]
	switch {
	case !ok:
		o.failf("input %d is not a constant", i)
	case t.Other != "":
		o.failf("input %d is a constant of type %s, which no layer uses", i, t.Other)
	case o.im.dynamic[name] != nil && !o.allowDynamic:
		o.failf("input %d depends on the batch size", i)
	default:
		return t
	}
	return onnx.Tensor{}
}

// intsInput returns input i, which must be a constant list of integers.
func (o *operator) intsInput(i int) []int {
	t := o.constant(i)
	if t.I32 != nil {
		return fill(len(t.I32), func(i int) int { return int(t.I32[i]) })
	}
	if o.err == nil && t.I64 == nil {
		o.failf("input %d is not integers", i)
	}
	return fill(len(t.I64), func(i int) int { return int(t.I64[i]) })
}

// list returns integers that are an attribute in older versions and an input in newer ones.
func (o *operator) list(name string, input int) []int {
	if o.has(input) {
		return o.intsInput(input)
	}
	return o.ints(name, nil)
}

// setOutput sets the output of the operator.
func (o *operator) setOutput(f variable) {
	if o.unbatched {
		f.merged = append([]int{}, f.value.Shape...)
	}
	o.im.define(o.node.GetOutput()[0], f)
}

// define gives f a name of the graph.
func (im *importer) define(name string, f variable) {
	f.exclusive = f.exclusive && im.uses[name] == 1
	im.variables[name] = f
}

// title returns the name for the layer: that of the node if PyTorch or TensorFlow gave it one,
// else that of the weights if they have one.
func (o *operator) title() string {
	name := o.node.GetName()
	if steps := strings.Split(name, "/"); o.im.fromTensorFlow() && len(steps) > 2 { // sequential_1/dense_2/MatMul
		return strings.Join(steps[1:len(steps)-1], ".")
	}
	if o.module == "" || strings.HasPrefix(name, "/") {
		return name
	}
	return o.module
}

// layer adds a layer and returns its output.
func (o *operator) layer(kind string, fields map[string]any, tensors []onnx.Tensor, in ...variable) variable {
	if o.err != nil {
		return variable{}
	}
	f, err := o.im.add(o.title(), nn.Node{Kind: kind, Fields: fields}, tensors, o.sources, in...)
	if err != nil {
		o.failf("%v", err)
	}
	return f
}

// emit adds the layer that the operator corresponds to.
func (o *operator) emit(kind string, fields map[string]any, tensors []onnx.Tensor, in ...variable) {
	o.setOutput(o.layer(kind, fields, tensors, in...))
}

// weight returns constant input i under the name that it has in the layer.
func (o *operator) weight(i int, name string) onnx.Tensor {
	t := o.constant(i)
	o.module = cmp.Or(o.module, module(t.Name))
	o.sources = append(o.sources, t)
	t.Name = name
	return t
}

// pairField returns the value of a field for height and width: one number if they are equal.
func pairField(v []int) any {
	if v[0] == v[len(v)-1] {
		return int64(v[0])
	}
	return fill(len(v), func(i int) any { return int64(v[i]) })
}

// setUnless sets a field unless it has its default.
func setUnless(fields map[string]any, name string, value, fallback any) {
	if value != fallback {
		fields[name] = value
	}
}

// transposed swaps the axes of t, the weight that was read last.
func (o *operator) transposed(t onnx.Tensor) onnx.Tensor {
	source := &o.sources[len(o.sources)-1]
	source.Name = o.im.transposedName(*source)
	if len(t.Shape) != 2 || len(t.F32) != shapes.Size(t.Shape) {
		o.failf("its weights have shape %v; expected a matrix", t.Shape)
		return t
	}
	rows, cols := t.Shape[0], t.Shape[1]
	data := t.F32
	t.Shape = []int{cols, rows}
	t.F32 = fill(len(data), func(i int) float32 { return data[i%rows*cols+i/rows] })
	return t
}
