package nn

import (
	"fmt"
	"slices"
)

// Row is one line of the table of layers that users see.
type Row struct {
	Name   string `json:"name"`
	Kind   string `json:"kind"`
	Output []int  `json:"output"`
	Params int    `json:"params"`
}

// Table lists the layers with the shape of one record's output and the number of elements
// in their parameters.
func (p *Plan) Table() []Row {
	rows := make([]Row, len(p.g.shownNodes()))
	for i, n := range p.g.shownNodes() {
		rows[i] = Row{Name: p.g.nets[n.net].prefix() + n.ownName(), Kind: n.kind, Output: slices.Clone(p.g.values[n.out].Shape)}
		if p.g.values[n.out].transposed {
			slices.Reverse(rows[i].Output)
		}
		for _, j := range n.params {
			if p.g.params[j].node == i { // a tied parameter counts once
				rows[i].Params += p.g.params[j].Size()
			}
		}
	}
	return rows
}

// Parameters returns the number of elements in all parameters, including frozen ones.
func (p *Plan) Parameters() int { return p.g.size }

// Trained returns the number of elements in the parameters that are trained.
func (p *Plan) Trained() int { return p.g.trained }

// Flops returns the number of floating-point operations per record and step: two for each
// multiply-add in the forward pass, and in the gradients with respect to the weights and the
// input where they are needed. Sequences count with their maximum length.
func (p *Plan) Flops() int {
	sum := 0
	for _, n := range p.g.nodes {
		passes := 1
		if n.factor > 0 {
			passes++
		}
		if slices.ContainsFunc(n.in, func(v int) bool { return p.g.values[p.g.values[v].root].grad }) {
			passes++
		}
		sum += 2 * passes * n.each * n.MACs * p.g.nets[n.net].passes()
	}
	return sum
}

// Lanes returns V, the job's number of lanes.
func (p *Plan) Lanes() int { return p.g.spec.Lanes }

// Input returns the description of the records that the plan was made for.
func (p *Plan) Input() Input { return p.g.in }

// Output returns the shape of the model's first output for one record.
func (p *Plan) Output() []int { return slices.Clone(p.g.values[p.g.nets[0].output].Shape) }

func (p *Plan) String() string {
	return fmt.Sprintf("%d layers, %d parameters", len(p.g.nodes), p.g.size)
}

// Drawn reports whether the model reads normal random numbers instead of records.
func (p *Plan) Drawn() bool { return p.g.recipe.Drawn }

// OwnTarget reports whether the model learns to output the record that it reads.
func (p *Plan) OwnTarget() bool { return p.g.recipe.OwnTarget }

// Warnings lists the layers that fit, but let padding affect their results.
func (p *Plan) Warnings() Errors { return slices.Clone(p.g.warnings) }

// LocalSteps returns the largest number of steps that every lane takes by itself; 0 if the
// lanes are combined in every step. Trainer.Replicas takes such steps.
func (p *Plan) LocalSteps() int { return p.g.local.steps }

// Features returns the size of a record's features, in elements: the output of the frozen
// layers at the beginning of the model, which KeepFeatures keeps. It is 0 if there are
// none worth keeping.
func (p *Plan) Features() int { return p.g.featureSize }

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
	model := &p.g.nets[0] // whose input is value 0
	values := make([]Value, p.g.nodes[model.to-1].out+1)
	for i := range values {
		values[i] = p.g.values[i].Value
	}
	nodes := make([]GraphNode, model.to)
	for i, n := range p.g.nodes[:model.to] {
		nodes[i] = GraphNode{Name: n.ownName(), Kind: n.kind, Args: n.args, Layer: n.Layer, In: slices.Clone(n.in[:len(n.in)-n.extra]), Out: n.out, Params: n.Params, Buffers: n.Buffers}
		for _, j := range n.params {
			nodes[i].ParamNames = append(nodes[i].ParamNames, p.g.params[j].name)
		}
	}
	return values, nodes
}

// ModelOutput describes one output of a model.
type ModelOutput struct {
	// Name is Output.From, and Layer the name of the layer that computes the output. They differ
	// if From names a block, and are empty if the job lists no outputs.
	Name, Layer string
	Value
	// Kind is the kind of that layer, such as dense or softmax. Loss is the kind of the loss, or the name
	// of a composed one; for BaseLoss see the function of that name.
	Kind, Loss, BaseLoss string
	// InLoss means that the layer is an activation that the loss contains: the loss reads its input.
	InLoss bool
	// Target describes what the output predicts; it is the zero Target if the model generates records.
	Target Target
	// Quantiles are the levels of the quantile loss, or nil. The output has them in a row for every number of the target.
	Quantiles []float64
}

// Outputs describes the outputs of the model, at least one, in the order of the job.
func (p *Plan) Outputs() []ModelOutput {
	all := make([]ModelOutput, len(p.g.heads))
	for i, h := range p.g.heads {
		v := &p.g.values[p.g.outputValue(i)]
		all[i] = ModelOutput{Name: h.From, Layer: h.layer, Value: v.Value, Kind: p.g.nodes[v.node].kind, Loss: lossName(h.Loss), BaseLoss: BaseLoss(h.Loss),
			InLoss: h.logits != h.output, Quantiles: quantiles(h.Loss)}
		if len(p.g.nets) == 1 {
			all[i].Target = h.target
		}
	}
	return all
}
