package nn

import (
	"fmt"
	"slices"
)

// Plan is a network with known shapes, fitted to its data. It is plain data that never
// changes, so several trainers may share it.
type Plan struct {
	spec        Spec
	in          Input
	features    []Feature
	targets     []Target
	recipe      FittedRecipe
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

// NewPlan fits a network to the records of a dataset. It reports all mistakes at once as
// Errors; each names the path of the node in the job.
func NewPlan(spec Spec, in Input) (*Plan, error) {
	p := &Plan{spec: spec, in: withTarget(in), features: in.AllFeatures(), targets: in.AllTargets()}
	var errs Errors
	if p.spec.Model, errs = expand(spec.Model); len(errs) > 0 {
		return nil, errs
	}
	p.checkInput(&errs)
	if p.fitRecipe(&errs); len(errs) == 0 {
		p.findTowers(&errs)
		p.findTargets(&errs)
	}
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

func (p *Plan) checkInput(errs *Errors) {
	if len(p.spec.Model) == 0 {
		errs.addf("model", "has no layers; give at least one, such as dense")
	}
	if p.spec.Lanes < 1 {
		errs.addf("lanes", "is %d; expected at least 1", p.spec.Lanes)
	}
	for i, f := range p.features {
		switch {
		case slices.ContainsFunc(f.Shape, func(d int) bool { return d < 1 }):
			errs.addf("data", "the records have shape %s; every axis must be at least 1", shapeString(f.Shape))
		case f.Name == "" || slices.ContainsFunc(p.features[:i], func(o Feature) bool { return o.Name == f.Name }):
			errs.addf("data", "input %q needs a name of its own", f.Name)
		case f.Variable && (len(f.Shape) == 0 || len(f.Shape) == 1 && f.Tokens == 0):
			errs.addf("data", "input %s has a variable length, so it needs the shape (positions, features), or (positions) for tokens", f.Name)
		}
	}
	for i, t := range p.targets {
		if f := p.lengthsOf(i); t.Along != "" && (f < 0 || len(t.Shape) == 0 || t.Shape[0] != p.features[f].Shape[0]) {
			errs.addf("data", "target %s runs along %q, which must be an input of variable length with the same maximum", t.Name, t.Along)
		}
	}
}

// markGradients marks the values that need a gradient: those that depend on a parameter,
// or on an input whose gradient the recipe needs.
func (p *Plan) markGradients() {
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
func (p *Plan) placeParams() {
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
func (p *Plan) placeNode(n planNode, frozen bool) {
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
	rows := make([]Row, len(p.shownNodes()))
	for i, n := range p.shownNodes() {
		rows[i] = Row{Name: p.nets[n.net].prefix() + n.ownName(), Kind: n.kind, Output: slices.Clone(p.values[n.out].Shape)}
		if p.values[n.out].transposed {
			slices.Reverse(rows[i].Output)
		}
		for _, j := range n.params {
			if p.params[j].node == i { // a tied parameter counts once
				rows[i].Params += p.params[j].Size()
			}
		}
	}
	return rows
}

// Parameters returns the number of elements in all parameters, including frozen ones.
func (p *Plan) Parameters() int { return p.size }

// Trained returns the number of elements in the parameters that are trained.
func (p *Plan) Trained() int { return p.trained }

// Flops returns the number of floating-point operations per record and step: two for each
// multiply-add in the forward pass, and in the gradients with respect to the weights and the
// input where they are needed. Sequences count with their maximum length.
func (p *Plan) Flops() int {
	sum := 0
	for _, n := range p.nodes {
		passes := 1
		if n.factor > 0 {
			passes++
		}
		if slices.ContainsFunc(n.in, func(v int) bool { return p.values[p.values[v].root].grad }) {
			passes++
		}
		sum += 2 * passes * n.each * n.MACs * p.nets[n.net].passes()
	}
	return sum
}

// Lanes returns V, the job's number of lanes.
func (p *Plan) Lanes() int { return p.spec.Lanes }

// Input returns the description of the records that the plan was made for.
func (p *Plan) Input() Input { return p.in }

// Output returns the shape of the model's first output for one record.
func (p *Plan) Output() []int { return slices.Clone(p.values[p.nets[0].output].Shape) }

// MetricNames returns the names of the metrics in the order of Outcome.Metrics: those of
// the job, then the numbers that the recipe reports.
func (p *Plan) MetricNames() []string {
	return append(p.spec.MetricNames(), p.recipe.Numbers...)
}

func (p *Plan) String() string {
	return fmt.Sprintf("%d layers, %d parameters", len(p.nodes), p.size)
}
