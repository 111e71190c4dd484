package importer

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// mlDomain is the ONNX domain of the operators for classical machine learning. Of its models, only the linear ones can
// be imported.
const mlDomain = "ai.onnx.ml"

// unsupportedModel checks whether a node shows that the file holds an unsupported kind of model, such as decision
// trees. It returns an explanation, or "" for other nodes. The explanation helps the user more than the name of the
// first unsupported operator would.
func unsupportedModel(n *pb.NodeProto) string {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(n.GetOpType(), part) })
	}
	switch {
	case has("Loop", "Scan"):
		return "loops in the graph are not supported; TensorFlow exports GRU and SimpleRNN as loops, but LSTM as an operator that lockstep can import"
	case n.GetDomain() != mlDomain:
		return ""
	case has("TreeEnsemble"):
		return "the model consists of decision trees, as in a random forest or gradient boosting; only neural networks and linear models can be imported"
	case has("SVM"):
		return "the model is a support vector machine; only neural networks and linear models can be imported"
	case has("Imputer", "OneHot", "Label", "DictVectorizer", "CategoryMapper", "Binarizer"):
		return "preprocessing operators are not supported; export the network without this step, and let the data section of the job prepare the columns"
	}
	return ""
}

// refuseOtherModels returns an error if the graph holds an unsupported kind of model, such as decision trees or an SVM.
func (im *importer) refuseOtherModels() error {
	for _, n := range im.nodes {
		if what := unsupportedModel(n); what != "" {
			return im.fail(n, "%s", what)
		}
	}
	return nil
}

// wantVector records an error unless each record of the variable is a vector.
func (o *operator) wantVector(x variable) {
	if len(x.value.Shape) != 1 {
		o.failf("its input is %s; expected a matrix", o.im.formatShape(o.im.batchShape(x)))
	}
}

// matrix returns a linear model's coefficients as a weight matrix with one row per output, and its intercepts as a
// bias.
func (o *operator) matrix(x variable) (weight, bias onnx.Tensor) {
	coefficients, intercepts := o.floats("coefficients"), o.floats("intercepts")
	o.wantVector(x)
	if o.err != nil {
		return weight, bias
	}
	features := shapes.Size(x.value.Shape)
	rows := len(coefficients) / features
	if intercepts == nil {
		intercepts = make([]float32, rows)
	}
	if rows < 1 || len(coefficients) != rows*features || len(intercepts) != rows {
		o.failf("it has %d coefficients and %d intercepts, which does not match records of shape %v", len(coefficients), len(intercepts), x.value.Shape)
	}
	return onnx.Tensor{Name: "weight", Shape: []int{rows, features}, F32: coefficients}, onnx.Tensor{Name: "bias", Shape: []int{rows}, F32: intercepts}
}

func (o *operator) linearRegressor() {
	o.int("targets", 1)
	if after := o.string("post_transform", "NONE"); after != "NONE" {
		o.failf("its post_transform is %s, which is not supported", after)
	}
	o.dense(o.matrix(o.variable(0)))
}

// linearClassifier converts a LinearClassifier node to a dense layer and its activation. It defines only the node's
// second output, the scores. The first output is the predicted class, which is not needed.
func (o *operator) linearClassifier() {
	weight, bias := o.matrix(o.variable(0))
	for _, name := range []string{"classlabels_ints", "classlabels_strings", "multi_class"} {
		delete(o.attributes, name)
	}
	switch {
	case o.reads(0):
		o.failf("the graph uses its predicted label, but lockstep supports only its scores")
	case len(bias.F32) == 1:
		o.failf("it has only one row of coefficients, but lockstep needs one row for each class")
	}
	after := o.string("post_transform", "NONE")
	// The sigmoids of two opposite logits (-x, x) equal the softmax of (0, x).
	if after == "LOGISTIC" && o.err == nil && opposite(weight) && opposite(bias) {
		weight, bias, after = secondOnly(weight), secondOnly(bias), "SOFTMAX"
	}
	o.dense(weight, bias)
	if o.err != nil {
		return
	}
	scores := o.im.variables[o.node.GetOutput()[0]]
	switch after {
	case "NONE":
	case "SOFTMAX":
		scores = o.layer("softmax", nil, nil, scores)
	case "LOGISTIC":
		scores = o.layer("sigmoid", nil, nil, scores)
	default:
		o.failf("its post_transform is %s, which is not supported", after)
	}
	if len(o.node.GetOutput()) == 2 {
		o.im.define(o.node.GetOutput()[1], scores)
	}
}

// scaler converts a Scaler node, which computes (x - offset) * scale. The offset and scale are statistics of the data,
// so they are frozen. It uses two layers, because the single layer x*scale - offset*scale would lose precision for a
// large offset.
func (o *operator) scaler() {
	x, offset, factor := o.variable(0), o.floats("offset"), o.floats("scale")
	o.wantVector(x)
	if o.err != nil {
		return
	}
	if len(offset) != len(factor) || len(offset) == 0 {
		o.failf("it has %d offsets and %d scales; expected the same number of each, and at least one", len(offset), len(factor))
		return
	}
	shape := []int{len(offset)}
	x = o.scale(x, false, scalarTensor(1), onnx.Tensor{Shape: shape, F32: fill(len(offset), func(i int) float32 { return -offset[i] })})
	o.setOutput(o.scale(x, false, onnx.Tensor{Shape: shape, F32: factor}))
}

// selectFeatures converts an ArrayFeatureExtractor node, which selects some of the input features. It becomes a frozen
// dense layer whose weights are 0 and 1.
func (o *operator) selectFeatures() {
	x, indices := o.variable(0), o.intsInput(1)
	if o.err == nil && (len(x.value.Shape) != 1 || len(indices) == 0 || slices.Min(indices) < 0 || slices.Max(indices) >= shapes.Size(x.value.Shape) || len(indices) > maxRecord/shapes.Size(x.value.Shape)) {
		o.failf("selecting the features %v from records of shape %v is not supported", indices, x.value.Shape)
	}
	if o.err != nil {
		return
	}
	n := x.value.Shape[0]
	weight := onnx.Tensor{Name: "weight", Shape: []int{len(indices), n}, F32: make([]float32, len(indices)*n)}
	for i, at := range indices {
		weight.F32[i*n+at] = 1
	}
	o.emit("dense", map[string]any{"units": int64(len(indices)), "bias": false, "lr_factor": int64(0)}, []onnx.Tensor{weight}, x)
}

// normalizer accepts an L1 Normalizer node directly after a softmax, where it has no effect. It rejects any other
// Normalizer.
func (o *operator) normalizer() {
	x := o.variable(0)
	if norm := o.string("norm", "MAX"); o.err == nil && (norm != "L1" || x.layer < 0 || o.im.layers[x.layer].Kind != "softmax" || len(x.layerShape) != 1 || len(x.value.Shape) != 1) {
		o.failf("it divides a record by its %s norm; lockstep has no such layer", norm)
	}
	o.setOutput(x)
}

// cast accepts a Cast node that has no effect for lockstep: to a float type for numbers, or to an integer type for
// tokens.
func (o *operator) cast() {
	x, to := o.input(0), pb.TensorProto_DataType(o.int("to", 0))
	kept := []pb.TensorProto_DataType{pb.TensorProto_FLOAT, pb.TensorProto_DOUBLE}
	if x.value.Tokens > 0 {
		kept = []pb.TensorProto_DataType{pb.TensorProto_INT32, pb.TensorProto_INT64}
	}
	if !slices.Contains(kept, to) {
		o.failf("it casts to type %v; only %v are supported here", to, kept)
	}
	o.setOutput(x)
}
