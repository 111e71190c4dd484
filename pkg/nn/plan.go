package nn

import (
	"slices"
)

// graphPlan is a network with known shapes, fitted to its data. It never changes.
type graphPlan struct {
	spec        graphSpec
	in          Input
	features    []Feature
	targets     []Target
	recipe      recipeNeeds
	nets        []planNetwork // the model, then the networks of the recipe
	values      []planValue   // network by network; each begins with its inputs
	nodes       []planNode    // in order of computation
	params      []planParam   // in order of the model
	buffers     []planBuffer
	order       []int // trained params, in the order in which their gradients become final
	size        int   // elements of all params
	trained     int   // elements of the trained params, which come first
	dense       int   // elements of the dense gradient
	shared      int   // elements of the shared params, which come last
	bufferSize  int   // elements of all buffers
	heads       []planHead
	chunked     *chunkedHead // may be nil
	towers      []int        // with the contrastive loss: the feature that each tower reads
	warnings    Errors
	sched       schedule
	plateau     plateau // if slow is not nil
	slow, stop  *watch  // what lowers the learning rate, and what ends training; may be nil
	keepBest    bool    // keep the parameters with the best evaluation
	local       localSteps
	metrics     []planMetric
	layout      layout
	start       map[string]Tensor // initial values that are not drawn, by name of the tensor
	outline     bool              // the tensors of start have no elements
	fixed       []bool            // per node of the model: computes the same in every epoch
	edges       []int             // roots of the values that other nodes read from fixed ones
	featureSize int               // elements of the edges
}

// planValue is one edge of the graph. Values that share memory have the same root.
type planValue struct {
	Value
	size  int // elements per record
	root  int // the value that owns the memory
	node  int // the node that computes it; -1 for the input of a network
	grad  bool
	users int // if it is a root: the number of nodes that read it or an alias
	named string
	// feature is the input of the record that has the tokens or the lengths of this value.
	feature int
	// transposed means that the job sees this packed sequence as (features, positions): see Site.fitMarked.
	transposed bool
}

// maxRows returns how many rows a record can have for layers and losses that treat positions as
// records.
func (v *planValue) maxRows() int {
	if v.Variable {
		return v.Shape[0]
	}
	return 1
}

// elements returns the size of the value for the records of a window.
func (v *planValue) elements(b *Batch) int {
	if v.Variable {
		return b.Inputs[v.feature].Offsets[b.Len()] * (v.size / v.Shape[0])
	}
	return b.Len() * v.size
}

// planNode is one layer with its edges.
type planNode struct {
	Fitted
	number  int // in the plan
	net     int // the network that it belongs to
	index   int // in the model of the network
	name    string
	kind    string
	path    string
	in      []int
	extra   int // number of inputs at the end of in that belong to a fused sum
	out     int
	params  []int
	buffers []int
	args    Args
	factor  float64 // of the learning rate: the highest of its parameters; 0 is frozen
	each    int     // the most rows of its Pass per record
	masked  bool    // skips the positions that Pass.mask leaves out
	inLoss  bool    // an activation that only a loss reads, and which that contains
}

// planParam is one parameter with its place in the flat buffers.
type planParam struct {
	Param
	name   string  // "0.weight"
	offset int     // in the flat buffers
	node   int     // the first node that uses it
	factor float64 // of the learning rate; 0 is frozen
	decay  float64 // factor of the weight decay
	bf16   bool    // all its layers can read it as bfloat16
	shared bool    // frozen and given to StartFrom: trainers read that tensor instead of a copy

	denseAt int  // offset in the dense gradient, if that has room for it
	lookups int  // of a table with a sparse gradient: the most rows that a lane looks up; otherwise 0
	lazy    bool // a step updates only the rows that it looks up
}

// tensor returns the parameter as a tensor with the first elements of data.
func (p *planParam) tensor(prefix string, data []float32) Tensor {
	return Tensor{Name: prefix + p.name, Shape: slices.Clone(p.Shape), F32: data[:p.Size()]}
}

// planBuffer is one tensor that is not trained, with its place in the flat buffers.
type planBuffer struct {
	Buffer
	name   string
	offset int
	node   int // the node that it belongs to
}

// newGraphPlan fits a network to records. It returns the mistakes of the spec as Errors.
func newGraphPlan(spec graphSpec, recipe recipeNeeds, in Input) (*graphPlan, error) {
	p := &graphPlan{spec: spec, recipe: recipe, in: withTarget(in), features: in.AllFeatures(), targets: in.AllTargets()}
	var errs Errors
	p.findTowers(&errs)
	p.findTargets(&errs)
	if len(errs) > 0 {
		return nil, errs
	}
	p.fitNetworks(&errs)
	if len(errs) == 0 {
		p.applyGroups(&errs)
		p.fitLosses(&errs)
	}
	p.fitTraining(&errs)
	p.checkQuantized(&errs)
	if len(errs) > 0 {
		return nil, errs
	}
	p.fuse()
	p.markGradients()
	p.findFixed()
	p.findMaskedLayer()
	p.chunked = p.findChunkedHead(chunkedClasses, chunkRows)
	p.placeParams()
	p.placeSums()
	p.layout = p.newLayout()
	return p, nil
}

// markGradients marks the values that need a gradient: those that depend on a parameter,
// or on an input whose gradient the recipe needs.
func (p *graphPlan) markGradients() {
	for _, net := range p.nets {
		p.values[net.input].grad = net.InputGradient
	}
	for _, n := range p.nodes {
		needs := len(n.params) > 0 && n.factor > 0
		for _, v := range n.in {
			needs = needs || p.values[p.values[v].root].grad
		}
		root := p.values[n.out].root
		p.values[root].grad = p.values[root].grad || needs
	}
}

// placeParams lays out the parameters in the order in which the backward pass completes
// their gradients: the last layer first. Frozen parameters follow all others.
func (p *graphPlan) placeParams() {
	for _, frozen := range []bool{false, true} {
		for i := len(p.nodes) - 1; i >= 0; i-- {
			p.placeNode(p.nodes[i], frozen)
		}
		if !frozen {
			p.trained = p.size
		}
	}
	for i := len(p.nets) - 1; i >= 0; i-- {
		net := &p.nets[i]
		if i+1 < len(p.nets) {
			net.begin = p.nets[i+1].end
		}
		net.end = net.begin
		for _, j := range p.order {
			if p.nodes[p.params[j].node].net == i {
				net.end += p.params[j].Size()
			}
		}
	}
}

// placeNode places either the frozen parameters of n or the others.
func (p *graphPlan) placeNode(n planNode, frozen bool) {
	for _, j := range n.params {
		if p.params[j].node != n.number || (p.params[j].factor == 0) != frozen {
			continue
		}
		p.params[j].offset = p.size
		p.size += p.params[j].Size()
		if !frozen {
			p.order = append(p.order, j)
		}
	}
}

// MetricNames is that of nn.Plan.
func (p *graphPlan) MetricNames() []string {
	return append(allMetricNames(p.spec.Metrics, p.spec.Outputs), p.recipe.Numbers...)
}
