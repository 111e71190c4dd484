package importer

import (
	"cmp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// operator holds the state for converting one ONNX node. It records the first error, after which its methods return
// zero values.
type operator struct {
	im           *importer
	node         *pb.NodeProto
	attributes   map[string]*pb.AttributeProto
	module       string        // module is the name of the PyTorch module that owns the node's weights.
	sources      []onnx.Tensor // sources holds the constants that have been read as the node's weights.
	allowDynamic bool          // allowDynamic is true if constant inputs may depend on the batch size.
	overrides    []onnx.Tensor // overrides holds tensors that are used in place of the node's first constant inputs.
	unbatched    bool          // unbatched is true if the input's batch axis of length 1 was removed. The output then lacks it too.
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

// finish returns the first error that occurred during the node's conversion. An attribute that was never read is also
// an error, because its effect would be silently lost.
func (o *operator) finish() error {
	if o.err != nil {
		return o.err
	}
	for name := range o.attributes {
		return o.im.fail(o.node, "its attribute %q is not supported", name)
	}
	return nil
}

// attribute returns the named attribute and marks it as read. The attribute must have the given type. It returns nil if
// the node has no such attribute.
func (o *operator) attribute(name string, kind pb.AttributeProto_AttributeType) *pb.AttributeProto {
	a := o.attributes[name]
	delete(o.attributes, name)
	// Old files leave the attribute's type undefined.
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

// floats returns an attribute that is a list of floats, or nil if the node does not have it.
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

// ints returns an attribute that is a list of integers, or the fallback if it is absent. The list must be as long as
// the fallback, unless that is nil.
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

// want records an error if an integer attribute is present with a value other than v, the only one that lockstep
// supports.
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
		o.failf("input %d must be a constant", i)
	case t.Other != "":
		o.failf("input %d is a constant of type %s, which is not supported", i, t.Other)
	case o.im.dynamic[name] != nil && !o.allowDynamic:
		o.failf("input %d depends on the batch size, but it must be a fixed constant", i)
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
		o.failf("input %d must hold integers", i)
	}
	return fill(len(t.I64), func(i int) int { return int(t.I64[i]) })
}

// list returns a list of integers that is an attribute in older opsets, and a constant input in newer ones.
func (o *operator) list(name string, input int) []int {
	if o.has(input) {
		return o.intsInput(input)
	}
	return o.ints(name, nil)
}

// setOutput defines the node's first output as the given variable.
func (o *operator) setOutput(f variable) {
	if o.unbatched {
		f.merged = append([]int{}, f.value.Shape...)
	}
	o.im.define(o.node.GetOutput()[0], f)
}

// define binds a value name in the ONNX graph to a variable.
func (im *importer) define(name string, f variable) {
	f.exclusive = f.exclusive && im.uses[name] == 1
	im.variables[name] = f
}

// title returns a name for the node's layer. It prefers the module path that PyTorch or TensorFlow puts in the node's
// name. Next it tries the module name from the weights, and finally the plain node name.
func (o *operator) title() string {
	name := o.node.GetName()
	// A TensorFlow node name such as sequential_1/dense_2/MatMul gives dense_2.
	if steps := strings.Split(name, "/"); o.im.fromTensorFlow() && len(steps) > 2 {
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

// emit adds a layer, and makes its result the node's output.
func (o *operator) emit(kind string, fields map[string]any, tensors []onnx.Tensor, in ...variable) {
	o.setOutput(o.layer(kind, fields, tensors, in...))
}

// weight returns the node's constant input i as a layer tensor with the given name, such as "bias".
func (o *operator) weight(i int, name string) onnx.Tensor {
	t := o.constant(i)
	o.module = cmp.Or(o.module, module(t.Name))
	o.sources = append(o.sources, t)
	t.Name = name
	return t
}

// pairField returns a height and a width as the value of a layer setting. Equal values are written as a single number.
func pairField(v []int) any {
	if v[0] == v[len(v)-1] {
		return int64(v[0])
	}
	return fill(len(v), func(i int) any { return int64(v[i]) })
}

// setUnless sets a layer setting, unless the value equals the setting's default.
func setUnless(fields map[string]any, name string, value, fallback any) {
	if value != fallback {
		fields[name] = value
	}
}

// transposed returns the transpose of a weight matrix. The matrix must be the weight that was read most recently.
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
