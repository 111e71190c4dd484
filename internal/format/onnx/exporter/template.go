package exporter

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Template is one layer as Write writes it, with placeholder names. The importer matches it
// against a file.
type Template struct {
	Nodes []*pb.NodeProto
	// Constants are the initializers that the nodes read. Weights have a shape but no values.
	Constants []onnx.Tensor
	// Inputs, Tokens and Output name the inputs of the layer, the input of the network, and the
	// output of the layer.
	Inputs         []string
	Tokens, Output string
}

// templateName is the name of the layer in a template.
const templateName = "layer"

// NewTemplate returns the template of a layer that nn.FitLayer has fitted to its inputs. The kind
// must be one that Write supports.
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

// WeightName returns the name that a constant of a template has within its layer. ok is false
// if the constant is not a weight.
func WeightName(constant onnx.Tensor) (name string, ok bool) {
	return strings.CutPrefix(constant.Name, templateName+".")
}
