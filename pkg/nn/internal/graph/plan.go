package graph

import (
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/optim"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/record"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/schema"
)

// Plan is a network with known shapes, fitted to its data. It never changes.
type Plan struct {
	Spec        Spec
	In          record.Input
	Features    []record.Feature
	Targets     []record.Target
	Recipe      Recipe
	Nets        []Network // the model, then the networks of the recipe
	Values      []Value   // network by network; each begins with its inputs
	Nodes       []Node    // in order of computation
	Params      []Param   // in order of the model
	Buffers     []planBuffer
	Order       []int // trained params, in the order in which their gradients become final
	Size        int   // elements of all params
	Trained     int   // elements of the trained params, which come first
	Dense       int   // elements of the dense gradient
	shared      int   // elements of the shared params, which come last
	BufferSize  int   // elements of all buffers
	Heads       []Head
	Chunked     *ChunkedHead // may be nil
	TowerInputs []int        // with the contrastive loss: the feature that each tower reads
	Warnings    schema.Errors
	Sched       schedule
	Plateau     plateau // if slow is not nil
	Slow, Stop  *watch  // what lowers the learning rate, and what ends training; may be nil
	KeepBest    bool    // keep the parameters with the best evaluation
	Local       localSteps
	Metrics     []planMetric
	Layout      layout
	Start       map[string]Tensor // initial values that are not drawn, by name of the tensor
	IsOutline   bool              // the tensors of start have no elements
	Fixed       []bool            // per node of the model: computes the same in every epoch
	Edges       []int             // roots of the values that other nodes read from fixed ones
	FeatureSize int               // elements of the edges

	OptimizerStart []OptimizerStart // per parameter; nil if the optimizer starts afresh
}

// Value is one edge of the graph. Values that share memory have the same root.
type Value struct {
	record.Value
	Size  int // elements per record
	Root  int // the value that owns the memory
	Node  int // the node that computes it; -1 for the input of a network
	Grad  bool
	users int // if it is a root: the number of nodes that read it or an alias
	named string
	// aliases are the other values that have this one as their root.
	aliases []int
	// Feature is the input of the record that has the tokens or the lengths of this value.
	Feature int
	// Lengths[n] is the length of this value if the feature has n positions. It is nil if that is n.
	Lengths []int
	// Transposed means that the job sees this packed sequence as (features, positions): see layer.FitMarked.
	Transposed bool
}

// MaxRows returns how many rows a record can have for layers and losses that treat positions as
// records.
func (v *Value) MaxRows() int {
	if v.Variable {
		return v.Shape[0]
	}
	return 1
}

// Positions returns the total length of a variable value in records from to to, exclusive, of a window.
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

// Offsets returns Column.Offsets of the value in a window. It may use the memory of buf.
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

// Elements returns the size of the value for the records of a window.
func (v *Value) Elements(b *record.Batch) int {
	if v.Variable {
		return v.Positions(b, 0, b.Len()) * (v.Size / v.Shape[0])
	}
	return b.Len() * v.Size
}

// Node is one layer with its edges.
type Node struct {
	layer.Fitted
	Number        int // in the plan
	Net           int // the network that it belongs to
	index         int // in the model of the network
	name          string
	Kind          string
	path          string
	custom        bool // a layer of the user's program
	In            []int
	Extra         int // number of inputs at the end of in that belong to a fused sum
	OutValue      int
	ParamIndices  []int
	BufferIndices []int
	Args          schema.Args
	Factor        float64 // of the learning rate: the highest of its parameters; 0 is frozen
	Each          int     // the most rows of its Pass per record
	Masked        bool    // skips the positions that the mask of the target leaves out
	FirstOnly     bool    // a dense layer that skips all positions but the first
	Mixed         bool    // in training, its products with its weights are in mixed precision
	MixedLanes    bool    // with Mixed, so is the gradient of a dense matrix
	InLoss        bool    // an activation that only a loss reads, and which that contains
}

// Param is one parameter with its place in the flat buffers.
type Param struct {
	layer.Param
	FullName   string  // "0.weight"
	Offset     int     // in the flat buffers
	Node       int     // the first node that uses it
	Factor     float64 // of the learning rate; 0 is frozen
	Decay      float64 // factor of the weight decay
	bf16       bool    // all its layers can read it as bfloat16
	multiplied bool    // some layer multiplies with it; others only look up rows
	filters    bool    // all its layers are convolutions that can read it as int8
	Int8       bool    // layers read it as a tensor.Int8Matrix
	Shared     bool    // frozen and given to StartFrom: trainers read that tensor instead of a copy

	DenseAt int  // offset in the dense gradient, unless it is sparse
	Lookups int  // of a table with a sparse gradient: the most rows that a lane looks up; otherwise 0
	Lazy    bool // a step updates only the rows that it looks up

	Matrices int // the number of stacked matrices that Muon orthogonalizes; 0 if another rule updates it

	group    *schema.Group // may be nil
	rule     optim.Rule    // nil unless its group has settings of its own
	schedule schedule      // likewise
}

// Tensor returns the parameter as a tensor with the first elements of data.
func (p *Param) Tensor(prefix string, data []float32) Tensor {
	return Tensor{Name: prefix + p.FullName, Shape: slices.Clone(p.Shape), F32: data[:p.Size()]}
}

// planBuffer is one tensor that is not trained, with its place in the flat buffers.
type planBuffer struct {
	layer.Buffer
	FullName string
	offset   int
	node     int // the node that it belongs to
}

// MetricNames is that of nn.Plan.
func (p *Plan) MetricNames() []string {
	return append(objective.AllMetricNames(p.Spec.Metrics, p.Spec.Outputs), p.Recipe.Numbers...)
}

// OwnName returns the node's name in its network.
func (n *Node) OwnName() string {
	if n.name == "" {
		return strconv.Itoa(n.index)
	}
	return n.name
}

// WholeBatch is that of nn.Plan.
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

// SharedWords returns the largest number of words per lane that a layer exchanges. A
// frozen layer exchanges none.
func (p *Plan) SharedWords() (most int) {
	for _, n := range p.Nodes {
		if n.Factor > 0 {
			most = max(most, layer.Exchanges(&n.Fitted))
		}
	}
	return most
}
