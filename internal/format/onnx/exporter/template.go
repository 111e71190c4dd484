package exporter

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Template is the ONNX subgraph that Write produces for one layer, with placeholder names. The importer searches a file
// for such subgraphs in order to recognize layers.
type Template struct {
	Nodes []*pb.NodeProto
	// Constants are the initializers that the nodes read. Weights have a shape but no values.
	Constants []onnx.Tensor
	// Inputs are the placeholder names of the layer's inputs, and Output is the name of its output. Tokens is the name
	// of the network's token input, which some layers read to find padding.
	Inputs         []string
	Tokens, Output string
}

// templateName is the placeholder that a Template uses as the layer's name.
const templateName = "layer"

// NewTemplate returns the ONNX subgraph for a layer whose shapes layer.FitOne has inferred from its inputs. The kind of
// layer must be one that Write supports.
func NewTemplate(kind string, args nn.Args, f nn.Fitted, in []nn.Value) Template {
	l := &layer{Args: args, g: newGraph(), name: templateName, kind: kind, inValues: in, out: "out", shape: f.Out, params: f.Params, program: programOf(f.Layer),
		tokens: "tokens"}
	l.tensor = func(name string) onnx.Tensor {
		for _, p := range f.Params {
			if p.Name == name {
				return onnx.Tensor{Name: templateName + "." + name, Shape: p.Shape}
			}
		}
		return onnx.Tensor{Name: templateName + "." + name}
	}
	for i := range in {
		l.in = append(l.in, fmt.Sprint("in", i))
	}
	l.write()
	return Template{Nodes: l.g.nodes, Constants: l.g.constants, Inputs: l.in, Tokens: l.tokens, Output: l.out}
}

// WeightName returns the parameter name, such as "bias", for one of a template's constants. ok is false if the constant
// is not one of the layer's weights.
func WeightName(constant onnx.Tensor) (name string, ok bool) {
	return strings.CutPrefix(constant.Name, templateName+".")
}
