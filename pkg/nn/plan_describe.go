package nn

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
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
			if p.g.Params[j].Node == i { // Count a tied parameter only for the first layer that uses it.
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

// Flops returns the number of floating-point operations that a training step spends on one record. It counts two for
// each multiply-add of the forward pass, and of those gradients that are needed. Sequences count with their maximum
// length.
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

// Lanes returns the job's number of lanes, which are the fixed slices into which every batch is split.
func (p *Plan) Lanes() int { return p.g.Spec.Lanes }

// Input returns the description of the records that the plan was made for.
func (p *Plan) Input() Input { return p.g.In }

// Output returns the shape of the model's first output for one record.
func (p *Plan) Output() []int { return slices.Clone(p.g.Values[p.g.Nets[0].Output].Shape) }

func (p *Plan) String() string {
	return fmt.Sprintf("%d layers, %d parameters", len(p.g.Nodes), p.g.Size)
}

// Drawn reports whether the model reads normally distributed random numbers instead of records, as the generator of a
// GAN does.
func (p *Plan) Drawn() bool { return p.g.Recipe.Drawn }

// OwnTarget reports whether the model learns to reproduce its input record, as an autoencoder does.
func (p *Plan) OwnTarget() bool { return p.g.Recipe.OwnTarget }

// Warnings lists the problems that do not prevent training, such as layers whose results are affected by padding, or
// settings that have no effect.
func (p *Plan) Warnings() Errors { return slices.Clone(p.g.Warnings) }

// LocalSteps returns the largest number of steps for which each lane (a slice of the batch) trains on its own before
// the lanes are combined. It is 0 if they are combined in every step. Use Trainer.Replicas to train with local steps.
func (p *Plan) LocalSteps() int { return p.g.Local.Steps }

// Features returns the number of elements per record that Trainer.KeepFeatures can cache. The cached features are the
// output of the frozen layers at the beginning of the model. The result is 0 if caching would not pay off.
func (p *Plan) Features() int { return p.g.FeatureSize }

// GraphNode is one layer of a plan with its edges, for programs that convert networks.
type GraphNode struct {
	// Name is the layer's name in the job, or its index if it has no name. By default it is the prefix of the names of
	// the layer's tensors, as in "3.weight".
	Name string
	Kind string
	// Args are the layer's fields with defaults filled in.
	Args Args
	// Layer computes the node. It is nil if the node only reshapes, or is fused into an earlier one.
	Layer Layer
	// In and Out identify the layer's inputs and its output. They are indices into the values that Plan.Graph returns.
	In  []int
	Out int
	// Params and Buffers are the layer's tensors.
	Params  []Param
	Buffers []layer.Buffer
	// ParamNames and BufferNames are the names of the layer's tensors in a model file. A shared parameter has the same
	// name in all layers that use it.
	ParamNames, BufferNames []string
}

// Graph returns the values (the edges of the graph) and the layers of the model, in order of computation. The first
// values are the inputs, in the order of Input.AllFeatures. The last value is the output, unless Spec.Outputs selects
// other layers. Additional networks of a recipe, such as a discriminator, are not included.
func (p *Plan) Graph() ([]Value, []GraphNode) {
	model := &p.g.Nets[0] // The model is the first network, so its values begin at index 0.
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
	// Name is the name by which the job refers to the output (Output.From). Layer is the name of the layer that
	// computes the output. The two differ if the job refers to a block of layers. Both are empty if the job does not
	// list its outputs.
	Name, Layer string
	Value
	// Kind is the type of the layer that computes the output, such as dense or softmax. Loss is the name of the
	// output's built-in or custom loss. BaseLoss is the built-in loss that takes outputs and targets of the same form
	// as Loss does.
	Kind, Loss, BaseLoss string
	// InLoss means that the output layer is an activation that is fused into the loss, such as a softmax before
	// cross_entropy. The loss then reads the input of that activation.
	InLoss bool
	// Target describes what the output predicts; it is the zero Target if the model generates records.
	Target Target
	// Quantiles holds the quantile levels if the output is trained with the quantile loss, and is nil otherwise. The
	// predicted quantiles of each regression target are adjacent in the output.
	Quantiles []float64
	// Mean reports that the output also predicts the mean of each regression target. The mean directly follows that
	// target's quantiles.
	Mean bool
	// Predicts names the quantities that the model predicts for each regression target, such as an estimate and its
	// scale. It is set only for a custom loss that reads several quantities, and comes from the loss's "predicts"
	// field. The output holds the first quantity for all targets, then the second quantity for all targets, and so on.
	Predicts []string
}

// TrainsStatistics reports whether training updates the running statistics of a batch_norm layer.
func (p *Plan) TrainsStatistics() bool {
	return slices.ContainsFunc(p.g.Nodes, func(n graph.Node) bool { return n.Kind == "batch_norm" && n.Factor > 0 })
}

// ClassWeight returns the weight that a class has in the loss of the given output. It is 0 for an ignored class.
func (p *Plan) ClassWeight(output, class int) float64 {
	if l, ok := p.g.Heads[output].Objective.(objective.ClassWeigher); ok {
		return float64(l.Weigh(int32(class)))
	}
	return 1
}

// Outputs describes the outputs of the model, at least one, in the order of the job.
func (p *Plan) Outputs() []ModelOutput {
	all := make([]ModelOutput, len(p.g.Heads))
	for i, h := range p.g.Heads {
		v := &p.g.Values[p.g.OutputValue(i)]
		all[i] = ModelOutput{Name: h.From, Layer: h.Layer, Value: v.Value, Kind: p.g.Nodes[v.Node].Kind, Loss: objective.LossName(h.Loss), BaseLoss: objective.BaseLoss(h.Loss),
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
