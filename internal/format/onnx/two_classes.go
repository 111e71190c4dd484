package onnx

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// scikit-learn computes the probabilities of two classes from one number x in several ways,
// which all equal the softmax of (0, x):
//
//	(1 - sigmoid(x), sigmoid(x))                   MLPClassifier
//	sigmoid((-x, x))                               LogisticRegression
//	s / sum(|s|) with s = sigmoid((-x, x))         LogisticRegression of float64
//
// One node replaces the first and the last before the graph is read.

// twoClasses is the operator of that node. It reads x or (-x, x), the output of a dense layer.
const twoClasses = "two classes"

// joinTwoClasses replaces the nodes that compute the scores in one of these ways, and returns
// the new name of the scores.
func (im *importer) joinTwoClasses(makers map[string]*pb.NodeProto, scores string) string {
	last := makers[scores]
	if len(last.GetInput()) != 2 {
		return scores
	}
	first, second := makers[last.GetInput()[0]], makers[last.GetInput()[1]]
	var sigmoid *pb.NodeProto
	switch {
	case last.GetOpType() == "Concat" && first.GetOpType() == "Sub" && len(first.GetInput()) == 2 && first.GetInput()[1] == last.GetInput()[1] &&
		slices.Equal(im.constant[first.GetInput()[0]].F32, []float32{1}):
		sigmoid = second
	case last.GetOpType() == "Div" && second.GetOpType() == "ReduceSum" && makers[second.GetInput()[0]].GetOpType() == "Abs" &&
		makers[second.GetInput()[0]].GetInput()[0] == last.GetInput()[0]:
		sigmoid = first
	}
	if sigmoid.GetOpType() != "Sigmoid" {
		return scores
	}
	im.nodes = append(slices.Clone(im.nodes), &pb.NodeProto{OpType: twoClasses, Name: last.GetName(), Input: sigmoid.GetInput(), Output: []string{twoClasses}})
	return twoClasses
}

// twoClasses makes the dense layer that returns x return (0, x), and adds the softmax.
func (o *operator) twoClasses() {
	x := o.flow(0)
	if o.err != nil {
		return
	}
	if x.layer < 0 || o.im.net.Model[x.layer].Kind != "dense" || len(x.given) != 1 || x.given[0] > 2 || o.im.uses[o.node.GetInput()[0]] != 1 {
		o.failf("it makes the probabilities of two classes of something else than the output of a dense layer")
		return
	}
	for i, t := range o.im.weights[x.layer] {
		if x.given[0] == 1 {
			t.Shape = slices.Clone(t.Shape)
			t.Shape[0], t.F32 = 2, append(make([]float32, len(t.F32)), t.F32...)
		} else if !opposite(t) {
			o.failf("its two scores are not opposite")
			return
		}
		o.im.weights[x.layer][i] = secondOnly(t)
	}
	o.im.net.Model[x.layer].Fields["units"] = int64(2)
	x.given, x.value.Shape = []int{2}, []int{2}
	o.is("softmax", nil, nil, x)
}

// opposite reports whether the two rows of a weight or bias differ only in sign.
func opposite(t Tensor) bool {
	n := len(t.F32) / 2
	return len(t.Shape) > 0 && t.Shape[0] == 2 && slices.EqualFunc(t.F32[:n], t.F32[n:], func(a, b float32) bool { return a == -b })
}

// secondOnly returns a weight or bias of two rows with zeros in the first one.
func secondOnly(t Tensor) Tensor {
	n := len(t.F32) / 2
	t.F32 = append(make([]float32, n), t.F32[n:]...)
	return t
}
