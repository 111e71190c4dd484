package graph

import (
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/engine/optim"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
)

// Plan is a network whose shapes have been fitted to a dataset. It is immutable once it has been built.
type Plan struct {
	Spec     Spec
	In       record.Input
	Features []record.Feature
	Targets  []record.Target
	Recipe   Recipe
	// Nets holds the model, followed by any other networks that are trained with it, such as a GAN's discriminator.
	Nets    []Network
	Values  []Value // Values holds the edges of the graph, grouped by network. Each network's inputs come first.
	Nodes   []Node  // in order of computation
	Params  []Param // the parameters, in the order of the model's layers
	Buffers []planBuffer
	Order   []int // the indices of the trained Params, in the order in which their gradients become final
	Size    int   // the number of elements in all parameters
	Trained int   // the number of elements in the trained parameters, which are stored first
	Dense   int   // the number of elements in the gradient, without sparse embedding tables
	// shared is the number of elements in the frozen parameters that trainers share (see Param.Shared). These
	// parameters come last in the flat parameter array.
	shared int
	// BufferSize is the number of elements in all tensors that are not parameters, such as running statistics.
	BufferSize int
	Heads      []Head
	Chunked    *ChunkedHead // nil unless the logits are computed in chunks
	Prefix     *Prefix      // nil unless a step computes the first tokens of its records only once
	// TowerInputs is set only for the contrastive loss, which applies a copy of the model to each input of a record. It
	// holds the index of the input that each copy reads.
	TowerInputs []int
	Warnings    schema.Errors
	Sched       schedule
	// Plateau holds the settings of the reduce-on-plateau schedule. It is valid only if the job uses that schedule, in
	// which case the field Slow is not nil.
	Plateau plateau
	// Slow and Stop detect that a metric has stopped improving. Slow serves the reduce-on-plateau schedule, and Stop
	// serves early stopping. Each is nil if the job does not use that feature.
	Slow, Stop *watch
	KeepBest   bool // whether the parameters with the best evaluation become the model
	Local      localSteps
	Metrics    []planMetric
	Layout     layout
	Start      map[string]Tensor // the initial tensors that StartFrom was given, by name
	IsOutline  bool              // true if the tensors in Start have shapes but no data
	// Fixed marks the nodes of the model whose output for a record is the same in every epoch, such as the leading
	// frozen layers.
	Fixed []bool
	// Edges lists the values that can be cached between epochs. They are the outputs of the leading frozen layers (see
	// Fixed) that the rest of the model reads.
	Edges []int
	// FeatureSize is the number of elements per record in those outputs of the leading frozen layers that can be cached
	// between epochs (see Edges).
	FeatureSize int

	// OptimizerStart holds each parameter's optimizer state from an earlier training. It is nil if the optimizer starts
	// afresh.
	OptimizerStart []OptimizerStart

	// trainingMemory returns PlanMemory(true, 0), which it computes only once. Planning a job asks for hundreds of
	// memory and cost estimates, and each of them reads this layout. The result must not be modified.
	trainingMemory func() *MemoryPlan
}

// Value is the data on one edge of the graph. Values that share memory, such as a tensor and its reshaped form, have
// the same Root.
type Value struct {
	record.Value
	Size int // elements per record
	// Root is the index of the value that owns this value's memory. A reshaped tensor, for example, uses the memory of
	// the original.
	Root int
	Node int // Node is the index of the node that computes the value, or -1 for the input of a network.
	Grad bool
	// users is the number of nodes that read this value or one of its aliases. It is maintained only for values that
	// own their memory.
	users int
	named string
	// aliases lists the other values that use this value's memory.
	aliases []int
	// Feature is the index of the record's input from which this value gets its tokens or its sequence lengths.
	Feature int
	// Lengths[n] is the length of this value for an input sequence of n positions. Lengths is nil if the value always
	// has the length of the input.
	Lengths []int
	// Transposed means that the job treats this sequence as (features, positions), although it is stored as (positions,
	// features). See layer.FitMarked.
	Transposed bool
}

// MaxRows returns the largest number of rows that one record has, for layers and losses that treat each position as a
// row. That is the maximum length of a variable-length value, and otherwise 1.
func (v *Value) MaxRows() int {
	if v.Variable {
		return v.Shape[0]
	}
	return 1
}

// Positions returns the total length of a variable-length value over the records [from, to) of b.
func (v *Value) Positions(b *record.Batch, from, to int) (n int) {
	offsets := b.Inputs[v.Feature].Offsets
	if v.Lengths == nil {
		return offsets[to] - offsets[from]
	}
	for r := from; r < to; r++ {
		n += v.Lengths[offsets[r+1]-offsets[r]]
	}
	return n
}

// Offsets returns the position at which each record of b begins in a variable-length value, like Column.Offsets. It
// returns nil for a value of fixed size. The result may use the memory of buf.
func (v *Value) Offsets(b *record.Batch, buf []int) []int {
	switch {
	case !v.Variable:
		return nil
	case v.Lengths == nil:
		return b.Inputs[v.Feature].Offsets
	}
	buf = append(buf[:0], 0)
	for r := range b.Len() {
		buf = append(buf, buf[r]+v.Positions(b, r, r+1))
	}
	return buf
}

// Elements returns the number of elements that the value has for all records of b together.
func (v *Value) Elements(b *record.Batch) int {
	if v.Variable {
		return v.Positions(b, 0, b.Len()) * (v.Size / v.Shape[0])
	}
	return b.Len() * v.Size
}

// Node is one layer of the graph, together with its inputs and its output.
type Node struct {
	layer.Fitted
	Number int // the node's index in Plan.Nodes
	Net    int // the index of the node's network in Plan.Nets
	index  int // the node's index among the layers of its network
	name   string
	Kind   string
	path   string
	custom bool // true for a layer that the user's program implements
	In     []int
	// Extra is the number of additional inputs that the node got when an addition was fused into it. They are the last
	// entries of In.
	Extra         int
	OutValue      int
	ParamIndices  []int
	BufferIndices []int
	Args          schema.Args
	Factor        float64 // the highest learning rate factor of its parameters; 0 if the node is frozen
	Each          int     // the largest number of rows that the layer processes per record
	Masked        bool    // Masked means that the layer skips the sequence positions that the target's mask excludes from the loss.
	// FirstOnly marks a dense layer that computes only the first position of each sequence, because nothing reads the
	// others.
	FirstOnly bool
	Mixed     bool // in training, the layer multiplies by its weights in mixed precision
	// MixedLanes means that a dense layer computes its weight gradient in mixed precision too, and not only its forward
	// pass and its input gradient. It applies only if Mixed is set.
	MixedLanes bool
	// InLoss marks a final activation that is fused into the loss, such as a softmax before cross-entropy. Only the
	// loss reads its output.
	InLoss bool
	gates  bool // gates marks an activation that is fused into the multiply layer after it.
}

// Param is one parameter tensor of a plan, together with its position in the flat parameter array.
type Param struct {
	layer.Param
	FullName string  // the name in a model file, such as "0.weight"
	Offset   int     // the parameter's offset in the flat parameter array
	Node     int     // the index of the first node that uses the parameter
	Factor   float64 // multiplies the learning rate; 0 if the parameter is frozen
	Decay    float64 // multiplies the weight decay
	bf16     bool    // bf16 is true if all layers that use the parameter can read it as bfloat16.
	// multiplied is true if some layer uses the parameter in a matrix product, and does not just look up its rows.
	multiplied bool
	filters    bool // filters is true if only convolutions use the parameter, and all of them can read it as int8.
	Int8       bool // Int8 is true if layers read the parameter in quantized form; see Store.Int8 and Store.Packed.
	// Shared means that the parameter is frozen and was given to StartFrom. Trainers read that tensor directly instead
	// of copying it.
	Shared bool

	// DenseAt is the parameter's offset in the dense gradient array. It does not apply to a parameter with a sparse
	// gradient.
	DenseAt int
	// Lookups is the largest number of rows that one lane looks up in a step, if the parameter is an embedding table
	// with a sparse gradient. Otherwise it is 0.
	Lookups int
	Lazy    bool // Lazy is true for an embedding table in which each step updates only the rows that the batch looks up.

	// Matrices is the number of matrices, stacked in this parameter, that the Muon optimizer orthogonalizes. It is 0 if
	// Muon does not update the parameter.
	Matrices int

	group *schema.Group // the parameter group that the parameter belongs to, or nil
	// rule is the update rule of the parameter's group. It is nil unless the group overrides optimizer settings.
	rule optim.Rule
	// schedule is the learning rate schedule of the parameter's group. It is nil unless the group has a schedule of its
	// own.
	schedule schedule
}

// Tensor returns a view of the first elements of the given slice, as a tensor with the parameter's shape. Its name is
// the parameter's name with the given prefix.
func (p *Param) Tensor(prefix string, data []float32) Tensor {
	return Tensor{Name: prefix + p.FullName, Shape: slices.Clone(p.Shape), F32: data[:p.Size()]}
}

// planBuffer is a tensor that is not trained by gradient descent, such as a running mean, together with its position in
// the flat array of buffers.
type planBuffer struct {
	layer.Buffer
	FullName string
	offset   int
	node     int // node is the index of the node that this buffer belongs to.
}

// MetricNames returns the names of the job's metrics, followed by those that the recipe reports.
func (p *Plan) MetricNames() []string {
	return append(objective.AllMetricNames(p.Spec.Metrics, p.Spec.Outputs), p.Recipe.Numbers...)
}

// OwnName returns the node's name within its network, or its index there if it has no name.
func (n *Node) OwnName() string {
	if n.name == "" {
		return strconv.Itoa(n.index)
	}
	return n.name
}

// WholeBatch describes the part of the network that must see all of a worker's records at once. It returns "" if there
// is none.
func (p *Plan) WholeBatch() string {
	switch {
	case p.TowerInputs != nil:
		return "the contrastive loss"
	case p.HasBatchLoss():
		return "a loss of the whole batch"
	case p.SharedWords() > 0:
		return "batch_norm over the batch"
	}
	return ""
}

// SharedWords returns the largest number of int32s per lane that any layer, such as batch_norm, exchanges with other
// ranks during a step. Frozen layers exchange nothing.
func (p *Plan) SharedWords() (most int) {
	for _, n := range p.Nodes {
		if n.Factor > 0 {
			most = max(most, layer.Exchanges(&n.Fitted))
		}
	}
	return most
}
