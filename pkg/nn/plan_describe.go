package nn

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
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
	rows := make([]Row, len(p.g.ShownNodes()))
	for i, n := range p.g.ShownNodes() {
		rows[i] = Row{Name: p.g.Nets[n.Net].Prefix() + n.OwnName(), Kind: n.Kind, Output: slices.Clone(p.g.Values[n.OutValue].Shape)}
		if p.g.Values[n.OutValue].Transposed {
			slices.Reverse(rows[i].Output)
		}
		for _, j := range n.ParamIndices {
			if p.g.Params[j].Node == i { // a tied parameter counts once
				rows[i].Params += p.g.Params[j].Size()
			}
		}
	}
	return rows
}

// Parameters returns the number of elements in all parameters, including frozen ones.
func (p *Plan) Parameters() int { return p.g.Size }

// Trained returns the number of elements in the parameters that are trained.
func (p *Plan) Trained() int { return p.g.Trained }

// Flops returns the number of floating-point operations per record and step: two for each
// multiply-add in the forward pass, and in the gradients with respect to the weights and the
// input where they are needed. Sequences count with their maximum length.
func (p *Plan) Flops() int {
	sum := 0
	for _, n := range p.g.Nodes {
		passes := 1
		if n.Factor > 0 {
			passes++
		}
		if slices.ContainsFunc(n.In, func(v int) bool { return p.g.Values[p.g.Values[v].Root].Grad }) {
			passes++
		}
		sum += 2 * passes * n.Each * n.MACs * p.g.Nets[n.Net].Runs()
	}
	return sum
}

// Lanes returns V, the job's number of lanes.
func (p *Plan) Lanes() int { return p.g.Spec.Lanes }

// Input returns the description of the records that the plan was made for.
func (p *Plan) Input() Input { return p.g.In }

// Output returns the shape of the model's first output for one record.
func (p *Plan) Output() []int { return slices.Clone(p.g.Values[p.g.Nets[0].Output].Shape) }

func (p *Plan) String() string {
	return fmt.Sprintf("%d layers, %d parameters", len(p.g.Nodes), p.g.Size)
}

// Drawn reports whether the model reads normal random numbers instead of records.
func (p *Plan) Drawn() bool { return p.g.Recipe.Drawn }

// OwnTarget reports whether the model learns to output the record that it reads.
func (p *Plan) OwnTarget() bool { return p.g.Recipe.OwnTarget }

// Warnings lists the layers that fit, but let padding affect their results.
func (p *Plan) Warnings() Errors { return slices.Clone(p.g.Warnings) }

// LocalSteps returns the largest number of steps that every lane takes by itself; 0 if the
// lanes are combined in every step. Trainer.Replicas takes such steps.
func (p *Plan) LocalSteps() int { return p.g.Local.Steps }

// Features returns the size of a record's features, in elements: the output of the frozen
// layers at the beginning of the model, which KeepFeatures keeps. It is 0 if there are
// none worth keeping.
func (p *Plan) Features() int { return p.g.FeatureSize }

// GraphNode is one layer of a plan with its edges, for programs that convert networks.
type GraphNode struct {
	// Name is the name in the job, or the layer's number. By default the names of the layer's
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
	// ParamNames and BufferNames are their names in a model file. A shared parameter has the same in all its layers.
	ParamNames, BufferNames []string
}

// Graph returns the values and the layers of the model, in order of computation. The
// first values are the inputs, in the order of Input.AllFeatures. The last is the output, unless
// Outputs names other layers. Further networks of a recipe are not included.
func (p *Plan) Graph() ([]Value, []GraphNode) {
	model := &p.g.Nets[0] // whose input is value 0
	values := make([]Value, p.g.Nodes[model.To-1].OutValue+1)
	for i := range values {
		values[i] = p.g.Values[i].Value
	}
	nodes := make([]GraphNode, model.To)
	for i, n := range p.g.Nodes[:model.To] {
		nodes[i] = GraphNode{Name: n.OwnName(), Kind: n.Kind, Args: n.Args, Layer: n.Layer, In: slices.Clone(n.In[:len(n.In)-n.Extra]), Out: n.OutValue, Params: n.Params, Buffers: n.Buffers}
		for _, j := range n.ParamIndices {
			nodes[i].ParamNames = append(nodes[i].ParamNames, p.g.Params[j].FullName)
		}
		for _, j := range n.BufferIndices {
			nodes[i].BufferNames = append(nodes[i].BufferNames, p.g.Buffers[j].FullName)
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
	// Mean reports that the mean of each number follows its quantiles.
	Mean bool
	// Predicts is nil unless a composed loss reads several outputs for each number of the target. It then says what they are,
	// in the words of its field predicts. The output has the first for all numbers, then the second, and so on.
	Predicts []string
}

// Outputs describes the outputs of the model, at least one, in the order of the job.
func (p *Plan) Outputs() []ModelOutput {
	all := make([]ModelOutput, len(p.g.Heads))
	for i, h := range p.g.Heads {
		v := &p.g.Values[p.g.OutputValue(i)]
		all[i] = ModelOutput{Name: h.From, Layer: h.Layer, Value: v.Value, Kind: p.g.Nodes[v.Node].Kind, Loss: objective.LossName(h.Loss), BaseLoss: BaseLoss(h.Loss),
			InLoss: h.Logits != h.Value, Quantiles: objective.Quantiles(h.Loss), Mean: objective.PredictsMean(h.Loss)}
		if l, ok := h.Objective.(objective.Wide); ok {
			all[i].Predicts = slices.Clone(l.Predicts)
		}
		if len(p.g.Nets) == 1 {
			all[i].Target = h.Truth
		}
	}
	return all
}
