package nn

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Step is a recipe's view of one batch. Its slices belong to the executor and are valid
// until the next step.
type Step struct {
	e     *Executor
	nets  []Network
	keep  [][]float32
	batch *Batch
	train bool
	sums  *accumulator
	err   error
	// The rows of the whole batch, and those of them that were computed before the current lanes.
	allRows, rowsBefore int
	// calibrating means that this evaluation runs the layers in training mode: see calibration.
	calibrating bool
}

func (s *Step) allocate(e *Executor) {
	s.e, s.batch, s.nets = e, &e.part.Batch, make([]Network, len(e.plan.nets))
	for i := range s.nets {
		s.nets[i] = Network{s: s, number: i}
	}
	for _, n := range e.plan.nodes {
		if n.Loss {
			s.nets[n.net].layerLoss = e.mem.arena.Float32(e.mem.maxRows)
		}
	}
	for _, n := range e.plan.recipe.Keep {
		s.keep = append(s.keep, e.mem.arena.Float32(e.mem.maxRows*n))
	}
}

// Targets holds the targets of a batch: Classes or Y, as in Batch.
type Targets struct {
	Classes []int32
	Y       []float32
	// Shares and Others are those of Batch, nil if no records are mixed.
	Shares []float32
	Others []int32
	// Mask is that of Column.
	Mask []float32
}

// Engine returns the engine that computes.
func (s *Step) Engine() *tensor.Engine { return s.e.eng }

// Training reports whether the networks are trained. It is false in evaluations, where
// backward passes do nothing.
func (s *Step) Training() bool { return s.train }

// Rows returns the number of records.
func (s *Step) Rows() int { return s.batch.Len() }

// X returns the records (rows, shape of a record), or nil unless they are one feature of numbers with a fixed size.
func (s *Step) X() []float32 {
	in, ok := single(s.e.plan.features)
	if !ok || in.Tokens > 0 {
		return nil
	}
	return s.batch.Inputs[0].F32[:s.Rows()*shapes.Size(in.Shape)]
}

// Target returns the targets in the dataset: the first, if a record has several.
func (s *Step) Target() Targets { return s.target(0) }

func (s *Step) target(column int) Targets {
	c := s.batch.Targets[column]
	y := Targets{Classes: c.I32, Y: c.F32, Mask: c.Mask}
	if column == 0 {
		y.Shares, y.Others = s.batch.Shares, s.batch.Others
	}
	return y
}

// Updates reports whether the step updates network i. In training, Backward must not be
// called on the others.
func (s *Step) Updates(i int) bool { return s.e.back == nil || s.e.back.opt.due(i) }

// Network returns the model for 0, then the networks of FittedRecipe.
func (s *Step) Network(i int) *Network { return &s.nets[i] }

// Keep returns buffer i of FittedRecipe.Keep.
func (s *Step) Keep(i int) []float32 { return s.keep[i][:s.Rows()*s.e.plan.recipe.Keep[i]] }

// Normal fills dst, which has the same number of elements for each record, with normal
// random numbers. Draws with different values of use, below 2^16, are independent.
func (s *Step) Normal(dst []float32, use int) {
	for i := range s.batch.Lanes {
		s.e.eng.Normal(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
	}
}

// Uniform works like Normal, with numbers in [0, 1).
func (s *Step) Uniform(dst []float32, use int) {
	for i := range s.batch.Lanes {
		s.e.eng.Uniform(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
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
	return philox.New(s.e.plan.spec.Seed, philox.Noise+philox.Purpose(use), b.Epoch, b.Step, b.Lanes[i])
}

// Report adds one value per record to number i of FittedRecipe.Numbers. The mean over the
// records is reported. It may be called several times in a step.
func (s *Step) Report(i int, values []float32) {
	at := s.e.plan.layout.numbers + 2*i
	for l, lane := range s.batch.Lanes {
		sums := s.sums.lane(lane)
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

// run applies the recipe to the current lanes. It adds their losses to sums.
func (s *Step) run(sums *accumulator, train bool) error {
	s.train, s.sums, s.err = train, sums, nil
	for i := range s.nets {
		s.nets[i].forwards, s.nets[i].backwards = 0, 0
	}
	s.e.bind(s.batch)
	if s.Rows() > 0 || s.e.plan.towers != nil || (train || s.calibrating) && len(s.e.back.shared) > 0 { // a rank without records still takes part in exchanges
		s.e.plan.recipe.Recipe.Step(s)
	}
	return s.err
}

func (s *Step) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("nn: recipe: "+format, args...)
	}
}
