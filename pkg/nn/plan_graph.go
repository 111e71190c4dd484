package nn

import (
	"slices"
	"strconv"
)

// GraphNode is one layer of a plan with its edges, for programs that convert networks.
type GraphNode struct {
	// Name is the name in the job, or the layer's number. The names of the layer's
	// tensors begin with it: "3.weight".
	Name string
	Kind string
	// Args are the layer's fields with defaults filled in.
	Args Args
	// Layer computes the node. It is nil if the node only reshapes, or is fused into an earlier one.
	Layer Layer
	// In and Out are indices of values.
	In  []int
	Out int
	// Params and Buffers are the layer's tensors.
	Params  []Param
	Buffers []Buffer
	// ParamNames are the names of Params in a model file. Those of tied parameters begin with
	// the name of an earlier layer.
	ParamNames []string
}

// Graph returns the values and the layers of the model, in order of computation. The
// first values are the inputs, in the order of Input.AllFeatures. The last is the output, unless
// Outputs names other layers. Further networks of a recipe are not included.
func (p *Plan) Graph() ([]Value, []GraphNode) {
	model := &p.nets[0] // whose input is value 0
	values := make([]Value, p.nodes[model.to-1].out+1)
	for i := range values {
		values[i] = p.values[i].Value
	}
	nodes := make([]GraphNode, model.to)
	for i, n := range p.nodes[:model.to] {
		nodes[i] = GraphNode{Name: n.ownName(), Kind: n.kind, Args: n.args, Layer: n.Layer, In: slices.Clone(n.in[:len(n.in)-n.extra]), Out: n.out, Params: n.Params, Buffers: n.Buffers}
		for _, j := range n.params {
			nodes[i].ParamNames = append(nodes[i].ParamNames, p.params[j].name)
		}
	}
	return values, nodes
}

// ownName returns the node's name in its network.
func (n *planNode) ownName() string {
	if n.name == "" {
		return strconv.Itoa(n.index)
	}
	return n.name
}

// FitLayer fits one layer of the Catalogue to its inputs, at least one, in a network with
// the given input. It also returns the layer's fields with defaults filled in. Of n it
// reads only Kind, Fields and Path. Mistakes are returned as Errors.
func FitLayer(n Node, input Value, in ...Value) (Args, Fitted, error) {
	args, f, errs := fitLayer(n, input, in)
	if len(errs) > 0 {
		return nil, Fitted{}, errs
	}
	return args, f, nil
}
