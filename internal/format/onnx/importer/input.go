package importer

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// ErrDynamicShape means that a file does not fix the shape of its input, for example because it accepts images of any
// size. The caller must pass the shape to Import.
var ErrDynamicShape = errors.New("the file leaves the size of some input axes open")

// findInput finds the input of the network, and the shape and type of its records.
func (im *importer) findInput(given []int) error {
	var inputs []*pb.ValueInfoProto
	for _, in := range im.m.Graph.GetInput() {
		// Old files also list their initializers as inputs, so skip those.
		if _, known := im.constant[in.GetName()]; !known {
			inputs = append(inputs, in)
		}
	}
	if len(inputs) > 1 {
		return im.joinColumns(inputs)
	}
	if len(inputs) != 1 {
		return onnx.Malformed("it has no input")
	}
	im.input = inputs[0].GetName()
	tensor := inputs[0].GetType().GetTensorType()
	dims := tensor.GetShape().GetDim()
	im.batchSize, im.dynamicBatch = symbolicBatch, true
	if len(dims) > 0 && dims[0].GetDimValue() > 0 && dims[0].GetDimValue() <= maxRecord {
		im.batchSize, im.dynamicBatch = int(dims[0].GetDimValue()), false
	}
	shape, err := im.recordShape(dims, given)
	if err != nil {
		return err
	}
	im.simplifyLookups()
	v := nn.Value{Shape: shape}
	if v.Tokens, err = im.vocabulary(pb.TensorProto_DataType(tensor.GetElemType())); err != nil {
		return err
	}
	// A file that lockstep exported marks a padded token input with a special constant.
	if _, padded := im.constant[exporter.PaddingConstant]; padded && v.Tokens > 0 && len(shape) == 1 {
		v.Padding = record.PaddedTokens(shape[0])
	}
	f := variable{layer: -1, value: v, layerShape: v.Shape, column: -1}
	if im.isImage(shape) {
		f.channelsLast = true
		v.Shape = f.channelsFirst().value.Shape
		f.layerShape = v.Shape
	}
	im.net.Input, im.variables[im.input] = v, f
	return nil
}

// joinColumns handles a graph that has a separate input for each table column, which is how scikit-learn exports
// pipelines with named columns. It removes the node that concatenates the columns, and makes that node's output the
// network's input.
func (im *importer) joinColumns(inputs []*pb.ValueInfoProto) error {
	names := fill(len(inputs), func(i int) string { return inputs[i].GetName() })
	at := slices.IndexFunc(im.nodes, func(n *pb.NodeProto) bool {
		joins := n.GetOpType() == "Concat" && onFeatureAxis(n) || n.GetOpType() == "FeatureVectorizer"
		return joins && slices.Equal(slices.Sorted(slices.Values(n.GetInput())), slices.Sorted(slices.Values(names)))
	})
	for _, in := range inputs {
		tensor := in.GetType().GetTensorType()
		dims, kind := tensor.GetShape().GetDim(), pb.TensorProto_DataType(tensor.GetElemType())
		if number := kind == pb.TensorProto_FLOAT || kind == pb.TensorProto_DOUBLE || kind == pb.TensorProto_INT64; at < 0 || len(dims) != 2 || dims[1].GetDimValue() != 1 || !number {
			return onnx.Malformed("it has %d inputs, %s; lockstep supports a single input, or several numeric columns that the graph concatenates first", len(inputs), strings.Join(names, ", "))
		}
	}
	im.net.Columns = im.nodes[at].GetInput()
	im.input, im.batchSize, im.dynamicBatch = im.nodes[at].GetOutput()[0], symbolicBatch, true
	im.nodes = slices.Delete(slices.Clone(im.nodes), at, at+1)
	im.net.Input = nn.Value{Shape: []int{len(inputs)}}
	im.variables[im.input] = variable{layer: -1, value: im.net.Input, layerShape: im.net.Input.Shape, column: -1}
	return nil
}

// recordShape returns the shape of one input record. It uses the file's declared dimensions, and fills in the dynamic
// ones from the shape that the caller gave.
func (im *importer) recordShape(dims []*pb.TensorShapeProto_Dimension, given []int) ([]int, error) {
	if len(dims) == 0 && given == nil {
		return nil, onnx.Malformed("input %q has no batch axis", im.input)
	}
	if len(dims) == 0 {
		dims = make([]*pb.TensorShapeProto_Dimension, len(given)+1)
	}
	words, fits, open := []string{}, given == nil || len(given) == len(dims)-1, false
	shape := make([]int, len(dims)-1)
	for i, d := range dims[1:] {
		n := d.GetDimValue()
		switch {
		case n < 1:
			words, open = append(words, "?"), true
		default:
			words = append(words, fmt.Sprint(n))
		}
		if fits && given != nil && (n < 1 || n == int64(given[i])) {
			n = int64(given[i])
		} else if given != nil {
			fits = false
		}
		shape[i] = int(min(n, maxRecord+1))
	}
	switch {
	case !fits:
		return nil, onnx.Malformed("input %q has records of shape %s, which does not match the given shape %v", im.input, strings.Join(words, "x"), given)
	case open && given == nil:
		return nil, fmt.Errorf("%w: input %q has records of shape %s: %w", onnx.ErrFormat, im.input, strings.Join(words, "x"), ErrDynamicShape)
	case slices.ContainsFunc(shape, func(d int) bool { return d < 1 || d > maxRecord }) || !bounded(shape):
		return nil, onnx.Malformed("input %q has records of shape %v; expected 1 to %d numbers", im.input, shape, maxRecord)
	}
	return shape, nil
}

// bounded reports whether a shape has at most maxRecord elements, without overflowing. All lengths must be positive.
func bounded(shape []int) bool {
	n := 1
	for _, d := range shape {
		if n > maxRecord/d {
			return false
		}
		n *= d
	}
	return true
}

// vocabulary returns the vocabulary size if the network's input consists of token IDs, and 0 if it is numeric. An
// integer input counts as tokens if the graph has an embedding table. A float input counts as tokens too, if its only
// use is to index such a table.
func (im *importer) vocabulary(kind pb.TensorProto_DataType) (int, error) {
	rows, only := 0, true
	number := false // number is true if the graph uses an integer input as numeric values, and not as indices.
	for _, n := range im.nodes {
		if table := im.table(n); table.F32 != nil && rows == 0 {
			rows = table.Shape[0]
		} else if slices.Contains(n.GetInput(), im.input) && (table.F32 == nil || n.GetInput()[1] != im.input) {
			only = false
			number = number || n.GetOpType() == "Cast" || n.GetDomain() == mlDomain
		}
	}
	switch kind {
	case pb.TensorProto_FLOAT, pb.TensorProto_DOUBLE:
		if only {
			return rows, nil
		}
		return 0, nil
	case pb.TensorProto_INT64, pb.TensorProto_INT32:
		if rows == 0 && !number {
			return 0, onnx.Malformed("input %q holds integers, but no Gather node uses them to look up embeddings", im.input)
		}
		return rows, nil
	}
	return 0, onnx.Malformed("input %q is of type %v; only numbers and token IDs are supported", im.input, kind)
}

// table returns the embedding table if the node is a Gather from a constant matrix. Otherwise it returns an empty
// tensor.
func (im *importer) table(n *pb.NodeProto) onnx.Tensor {
	if n.GetOpType() != "Gather" || len(n.GetInput()) != 2 {
		return onnx.Tensor{}
	}
	if t := im.constant[n.GetInput()[0]]; len(t.Shape) == 2 {
		return t
	}
	return onnx.Tensor{}
}
