package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Step is a recipe's view of one batch. Its slices belong to the executor and are valid
// until the next step.
type Step struct {
	state    *exec.Step
	networks []Network
}

// Rows returns the number of records.
func (s *Step) Rows() int { return s.state.Rows() }

// Engine returns the tensor engine on which the step runs.
func (s *Step) Engine() *tensor.Engine { return s.state.E.Eng }

// Training reports whether the networks are trained. It is false in evaluations, where
// backward passes do nothing.
func (s *Step) Training() bool { return s.state.Train }

// X returns the inputs of the batch, with the shape (rows, shape of a record). It returns nil unless each record is a
// single numeric feature of fixed size.
func (s *Step) X() []float32 {
	in, ok := graph.Single(s.state.E.Plan.Features)
	if !ok || in.Tokens > 0 {
		return nil
	}
	return s.state.Batch.Inputs[0].F32[:s.Rows()*shapes.Size(in.Shape)]
}

// Target returns the dataset's targets for the batch. If records have several targets, it returns the first.
func (s *Step) Target() Targets { return s.state.Target(0) }

// Updates reports whether this step updates network i. In training, a recipe must not call Backward on a network that
// is not updated.
func (s *Step) Updates(i int) bool { return s.state.E.Back == nil || s.state.E.Back.Opt.Due(i) }

// Network returns network i of the recipe. Network 0 is the model, and those of FittedRecipe.Networks follow.
func (s *Step) Network(i int) *Network { return &s.networks[i] }

// Keep returns the i-th scratch buffer that the recipe requested in FittedRecipe.Keep. The buffer has the requested
// number of elements for each record of the batch.
func (s *Step) Keep(i int) []float32 { return s.state.Keep[i][:s.Rows()*s.state.E.Plan.Recipe.Keep[i]] }

// Normal fills dst with standard normal random numbers. dst must have the same number of elements for each record. The
// last argument selects a random stream, and must be below 2^16. Different streams are independent.
func (s *Step) Normal(dst []float32, use int) {
	for i := range s.state.Batch.Lanes {
		s.state.E.Eng.Normal(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
	}
}

// Uniform is like Normal, but draws the numbers uniformly from [0, 1).
func (s *Step) Uniform(dst []float32, use int) {
	for i := range s.state.Batch.Lanes {
		s.state.E.Eng.Uniform(s.lane(dst, i), 0, 1, s.Stream(i, use), 0)
	}
}

// lane returns the part of x that belongs to the records in this worker's i-th lane (a slice of the batch).
func (s *Step) lane(x []float32, i int) []float32 {
	each := len(x) / max(s.Rows(), 1)
	return x[s.state.Batch.Rows[i]*each : s.state.Batch.Rows[i+1]*each]
}

// Stream returns a random number stream for the i-th of this worker's lanes (slices of the batch). The stream depends
// on the seed, the step and the lane, but not on the worker. Different values of the argument use, which must be below
// 2^16, select independent streams.
func (s *Step) Stream(i, use int) philox.Stream {
	b := s.state.Batch
	return philox.New(s.state.E.Plan.Spec.Seed, philox.Noise+philox.Purpose(use), b.Epoch+b.EpochOffset, b.Step+b.StepOffset, b.Lanes[i])
}

// Report adds one value per record to the metric FittedRecipe.Numbers[i]. The step reports the weighted mean of these
// values. Report may be called several times in a step.
func (s *Step) Report(i int, values []float32) {
	at := s.state.E.Plan.Layout.Numbers + 2*i
	for l, lane := range s.state.Batch.Lanes {
		sums := s.state.Sums.Lane(lane)
		for r := s.state.Batch.Rows[l]; r < s.state.Batch.Rows[l+1]; r++ {
			w := float64(s.weight(r))
			sums[at] += w
			sums[at+1] += float64(w * float64(values[r]))
		}
	}
}

func (s *Step) weight(row int) float32 {
	if s.state.Batch.Weights == nil {
		return 1
	}
	return s.state.Batch.Weights[row]
}
