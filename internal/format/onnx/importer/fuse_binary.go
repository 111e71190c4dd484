package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// scikit-learn has several ways to compute the probabilities of two classes from one logit x. All of them equal the
// softmax of (0, x):
//
//	(1 - sigmoid(x), sigmoid(x))                   MLPClassifier
//	sigmoid((-x, x))                               LogisticRegression
//	s / sum(|s|) with s = sigmoid((-x, x))         LogisticRegression in float64
//
// Before the graph is converted, the first and the last of these patterns are replaced with a single node.

// twoClasses is an internal operator that stands for scikit-learn's computation of binary class probabilities. Its
// input is the output of a dense layer: either a logit x or the pair (-x, x). Its attribute "width" is 1 or 2
// accordingly.
const twoClasses = "two classes"

// joinTwoClasses checks whether the network's output is computed by one of scikit-learn's patterns for binary class
// probabilities. If so, it replaces the pattern with one twoClasses node.
func (im *importer) joinTwoClasses(producers map[string]*pb.NodeProto, scores string) {
	last := producers[scores]
	in := last.GetInput()
	if len(in) != 2 {
		return
	}
	first, second := producers[in[0]], producers[in[1]]
	var sigmoid *pb.NodeProto
	width := 1
	switch {
	case isOp(last, "Concat", 2, "axis") && onFeatureAxis(last) && isOp(first, "Sub", 2) && first.GetInput()[1] == in[1]:
		if one, _ := im.scalar(first.GetInput()[0], 2); one == 1 {
			sigmoid = second
		}
	case isOp(last, "Div", 2) && im.reducesAxis(second, "ReduceSum", 1, -1):
		if abs := producers[second.GetInput()[0]]; isOp(abs, "Abs", 1) && abs.GetInput()[0] == in[0] {
			sigmoid, width = first, 2
		}
	}
	if !isOp(sigmoid, "Sigmoid", 1) {
		return
	}
	im.nodes[slices.Index(im.nodes, last)] = &pb.NodeProto{OpType: twoClasses, Name: last.GetName(), Input: sigmoid.GetInput(), Output: last.GetOutput(),
		Attribute: []*pb.AttributeProto{onnx.AttrInt("width", width)}}
}

// twoClasses converts the node for binary class probabilities. It rewrites the preceding dense layer to output (0, x)
// for the logit x, and adds a softmax.
func (o *operator) twoClasses() {
	x, width := o.variable(0), []int{o.int("width", 1)}
	if o.err != nil {
		return
	}
	if !x.exclusive || o.im.layers[x.layer].Kind != "dense" || !slices.Equal(x.layerShape, width) || !slices.Equal(x.value.Shape, width) {
		o.failf("it computes two-class probabilities, which is only supported directly after a dense layer")
		return
	}
	// Give a layer with one output a second row. If it has two rows already, they must be opposites. The first row then
	// becomes zero.
	for i, t := range o.im.layers[x.layer].tensors {
		if x.layerShape[0] == 1 {
			t.Shape = slices.Clone(t.Shape)
			t.Shape[0], t.F32 = 2, append(make([]float32, len(t.F32)), t.F32...)
		} else if !opposite(t) {
			o.failf("lockstep supports this two-class output only if the weights of one class are the negated weights of the other")
			return
		}
		o.im.layers[x.layer].tensors[i] = secondOnly(t)
	}
	o.im.layers[x.layer].Fields["units"] = int64(2)
	x.layerShape, x.value.Shape = []int{2}, []int{2}
	o.emit("softmax", nil, nil, x)
}

// opposite reports whether a weight or bias has exactly two rows, each of which is the negation of the other.
func opposite(t onnx.Tensor) bool {
	n := len(t.F32) / 2
	return len(t.Shape) > 0 && t.Shape[0] == 2 && slices.EqualFunc(t.F32[:n], t.F32[n:], func(a, b float32) bool { return a == -b })
}

// secondOnly returns a copy of a two-row weight or bias in which the first row is zeroed.
func secondOnly(t onnx.Tensor) onnx.Tensor {
	n := len(t.F32) / 2
	t.F32 = append(make([]float32, n), t.F32[n:]...)
	return t
}
