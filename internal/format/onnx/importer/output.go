package importer

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Classifiers often have two outputs, the scores of all classes and the predicted class:
//
//	scores -> ZipMap -> [{"cat": 0.2, "dog": 0.8}]
//	scores -> ArgMax -> ArrayFeatureExtractor(names) -> "dog"
//
// lockstep picks the most likely class itself when it predicts, so the scores become the network's output. The nodes
// after the scores are used only to find the class names.

// findOutput chooses the network's output, and removes the nodes that the output does not depend on.
func (im *importer) findOutput() error {
	producers := map[string]*pb.NodeProto{}
	for _, n := range im.nodes {
		for _, out := range n.GetOutput() {
			producers[out] = n
		}
	}
	var scores, taken []string
	for _, out := range im.m.Graph.GetOutput() {
		name, chosen := im.scores(producers, out.GetName())
		if chosen {
			taken = append(taken, name)
		} else {
			scores = append(scores, name)
		}
	}
	// If the graph outputs only the predicted class, use the scores from which that class is chosen.
	if len(scores) == 0 {
		scores = taken[:min(len(taken), 1)]
	}
	if len(scores) != 1 {
		return onnx.Malformed("it has %d outputs; only networks with one output can be imported", len(scores))
	}
	im.output = scores[0]
	im.joinTwoClasses(producers, im.output)
	im.prune()
	return nil
}

// scores traces a classifier's graph output back to its class scores, and returns their name. It returns any other
// output unchanged. The second result is true if the graph output is the predicted class, and not the scores.
func (im *importer) scores(producers map[string]*pb.NodeProto, output string) (name string, chosen bool) {
	name = output
	for range lookahead {
		n := producers[name]
		if n == nil || len(n.GetInput()) == 0 {
			return output, false
		}
		switch n.GetOpType() {
		case "ZipMap":
			im.readClassLabels(n)
			return n.GetInput()[0], false
		case "ArgMax":
			if !onFeatureAxis(n) {
				return output, false
			}
			return n.GetInput()[0], true
		case "LinearClassifier":
			im.readClassLabels(n)
			if len(n.GetOutput()) == 2 && name == n.GetOutput()[0] {
				return n.GetOutput()[1], true
			}
			return output, false
		case "ArrayFeatureExtractor":
			if _, known := im.constant[n.GetInput()[0]]; !known {
				// This node selects features from computed data, instead of looking up a class name in a constant.
				return output, false
			}
			im.readClassConstant(n.GetInput()[0])
			name = n.GetInput()[len(n.GetInput())-1]
		case "Cast", "Reshape", "Identity", "Squeeze":
			name = n.GetInput()[0]
		default:
			return output, false
		}
	}
	return output, false
}

// readClassLabels reads the names of the classes from the attributes of a node.
func (im *importer) readClassLabels(n *pb.NodeProto) {
	for _, a := range n.GetAttribute() {
		if !strings.HasPrefix(a.GetName(), "classlabels_") {
			continue
		}
		var names []string
		for _, s := range a.GetStrings() {
			names = append(names, string(s))
		}
		for _, i := range a.GetInts() {
			names = append(names, strconv.FormatInt(i, 10))
		}
		im.net.Classes = names
	}
}

// readClassConstant reads the class names from a constant tensor of strings or integers.
func (im *importer) readClassConstant(constant string) {
	var names []string
	for _, t := range im.m.Graph.GetInitializer() {
		if t.GetName() == constant {
			for _, s := range t.GetStringData() {
				names = append(names, string(s))
			}
		}
	}
	for _, i := range integers(im.constant[constant]) {
		names = append(names, strconv.FormatInt(i, 10))
	}
	im.net.Classes = names
}

// prune removes the nodes that the output does not depend on.
func (im *importer) prune() {
	needed := map[string]bool{im.output: true}
	var nodes []*pb.NodeProto
	for _, n := range slices.Backward(im.nodes) {
		if slices.ContainsFunc(n.GetOutput(), func(out string) bool { return out != "" && needed[out] }) {
			nodes = append(nodes, n)
			for _, in := range n.GetInput() {
				needed[in] = true
			}
		}
	}
	slices.Reverse(nodes)
	im.nodes = nodes
}
