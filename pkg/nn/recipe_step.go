package nn

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Step is a recipe's view of one batch. Its slices belong to the trainer and are valid
// until the next step.
type Step struct {
	t     *Trainer
	nets  []Network
	keep  [][]float32
	batch *Batch
	train bool
	sums  []float64 // (V, layout.tally), to which the losses are added
	err   error

	ready                 func(bucket int)
	final, announced, put int // numbers of final elements, announced buckets and final parameters
}

// Targets holds the targets of a batch: Classes or Y, as in Batch.
type Targets struct {
	Classes []int32
	Y       []float32
	// Shares and Others are those of Batch, nil if no records are mixed.
	Shares []float32
	Others []int32
}

// Engine returns the engine that computes.
func (s *Step) Engine() *tensor.Engine { return s.t.eng }

// Training reports whether the networks are trained. It is false in evaluations, where
// backward passes do nothing.
func (s *Step) Training() bool { return s.train }

// Rows returns the number of records.
func (s *Step) Rows() int { return s.batch.Len() }

// X returns the records (rows, shape of a record), or nil if they are tokens.
func (s *Step) X() []float32 {
	if s.t.plan.in.Tokens > 0 {
		return nil
	}
	return s.batch.X[:s.Rows()*size(s.t.plan.in.Shape)]
}

// Target returns the targets in the data set.
func (s *Step) Target() Targets {
	b := s.batch
	return Targets{Classes: b.Classes, Y: b.Y, Shares: b.Shares, Others: b.Others}
}

// Updates reports whether the step updates network i. In training, Backward must not be
// called on the others.
func (s *Step) Updates(i int) bool { return s.t.due(i) }

// Network returns the model for 0, then the networks of FittedRecipe.
func (s *Step) Network(i int) *Network { return &s.nets[i] }

// Keep returns buffer i of FittedRecipe.Keep.
func (s *Step) Keep(i int) []float32 { return s.keep[i][:s.Rows()*s.t.plan.recipe.Keep[i]] }

// Normal fills dst, which has the same number of elements for each record, with normal
// random numbers. Draws with different values of use, below 2^16, are independent.
func (s *Step) Normal(dst []float32, use int) {
	for i := range s.batch.Lanes {
		s.t.eng.Normal(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
	}
}

// Uniform works like Normal, with numbers in [0, 1).
func (s *Step) Uniform(dst []float32, use int) {
	for i := range s.batch.Lanes {
		s.t.eng.Uniform(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
	}
}

// lane returns the part of x that belongs to the records of local lane i.
func (s *Step) lane(x []float32, i int) []float32 {
	each := len(x) / max(s.Rows(), 1)
	return x[s.batch.Rows[i]*each : s.batch.Rows[i+1]*each]
}

// Stream returns random numbers for local lane i in this step. Streams with different
// values of use, below 2^16, are independent.
func (s *Step) Stream(i, use int) philox.Stream {
	b := s.batch
	return philox.New(s.t.plan.spec.Seed, philox.Noise+philox.Purpose(use), b.Epoch, b.Step, b.Lanes[i])
}

// Report adds one value per record to number i of FittedRecipe.Numbers. The mean over the
// records is reported. It may be called several times in a step.
func (s *Step) Report(i int, values []float32) {
	at := s.t.layout.numbers + 2*i
	for l, lane := range s.batch.Lanes {
		sums := s.sums[lane*s.t.layout.tally:]
		for r := s.batch.Rows[l]; r < s.batch.Rows[l+1]; r++ {
			w := float64(s.weight(r))
			sums[at] += w
			sums[at+1] += float64(w * float64(values[r]))
		}
	}
}

func (s *Step) weight(row int) float32 {
	if s.batch.Weights == nil {
		return 1
	}
	return s.batch.Weights[row]
}

// begin resets what the previous step left.
func (s *Step) begin() {
	s.ready, s.err, s.t.postponed = nil, nil, Pass{}
	s.final, s.announced, s.put = 0, 0, 0
}

// run applies the recipe to the current lanes. It adds their losses to sums.
func (s *Step) run(sums []float64, train bool) error {
	s.batch, s.train, s.sums = &s.t.part, train, sums
	for i := range s.nets {
		s.nets[i].forwards, s.nets[i].backwards = 0, 0
	}
	if s.Rows() > 0 || train && len(s.t.shared) > 0 { // a rank without records still takes part in exchanges
		s.t.plan.recipe.Recipe.Step(s)
	}
	return s.err
}

// announce calls ready for the buckets that are complete after the backward pass of node
// i of a network. A network is complete after its last backward pass, or at once if the
// step does not update it. Without ready, more lanes follow.
func (s *Step) announce(net, i int) {
	if s.ready == nil {
		return
	}
	p, t := s.t.plan, s.t
	for ; s.put < len(p.order); s.put++ {
		prm := &p.params[p.order[s.put]]
		owner := p.nodes[prm.node].net
		complete := !s.Updates(owner) || s.nets[owner].backwards == p.nets[owner].passes()
		if !complete || owner == net && prm.node < i {
			break
		}
		s.final += prm.Size()
	}
	for ; s.announced < len(t.ends) && t.ends[s.announced] <= s.final; s.announced++ {
		s.t.narrow.pack(s.t, s.announced)
		s.ready(s.announced)
	}
}

// finish announces the remaining buckets.
func (s *Step) finish(ready func(bucket int)) {
	for ; s.announced < len(s.t.buckets); s.announced++ {
		s.t.narrow.pack(s.t, s.announced)
		if ready != nil {
			ready(s.announced)
		}
	}
}

func (s *Step) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("nn: recipe: "+format, args...)
	}
}
