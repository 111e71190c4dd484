package training

import (
	"fmt"
	"math"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// PrefixSums accumulates the gradient of a shared prefix's keys and values over all records of a step (see
// exec/prefix.go). Like the gradient of a parameter, it is summed as integers, with exponents that are predicted from
// earlier steps. It differs in three ways:
//
//   - Each record is rounded by itself, and not each lane, which saves a float buffer for the lane's sum.
//   - The ranks sum it in the middle of the step, because the backward pass of the prefix needs the total.
//   - It has 32 bits and is summed as integers in every job, whatever the job does with its other gradients.
//
// A nil *PrefixSums stands for a job without a prefix. The methods that Gradient calls accept it.
type PrefixSums struct {
	plan *graph.Plan
	// Sums and Exponents have one entry for each matrix of keys or values (see graph.Prefix). The exponents are
	// identical on all ranks, and are saved in checkpoints.
	Sums      []layer.PrefixSum
	Exponents []int32
	// words is the vector that the ranks sum. It holds the integers of all Sums, and then the bits of maxima.
	words []int32
	// maxima holds the largest absolute gradient of each matrix in each lane of the job. Only the entries of this
	// rank's lanes are filled in until Exchange has run.
	maxima []float32
	// shift has the meaning of FixedPoint.Shift, for a sum with one term for each record of a step.
	shift int
}

// prefixMargin is the headroom, in bits, between the largest recent gradient of a record and its exponent. It is larger
// than the margin of most parameters, because single records vary more than lanes do.
const prefixMargin = 3

func newPrefixSums(p *graph.Plan, mem *tensor.Arena) *PrefixSums {
	if p.Prefix == nil {
		return nil
	}

	lanes, matrices, bounds := p.Spec.Lanes, p.Prefix.Matrices(), p.Prefix.Bounds
	s := &PrefixSums{plan: p, Sums: make([]layer.PrefixSum, matrices), Exponents: make([]int32, matrices),
		words: mem.Int32(p.Prefix.Words(lanes)), maxima: make([]float32, matrices*lanes), shift: 30 - bits.Len(uint(lanes*p.LaneRecords()-1))}
	for i := range s.Sums {
		s.Sums[i].Grad = tensor.Grad{Int: s.words[bounds[i]:bounds[i+1]], Max: s.maxima[i*lanes:][:lanes]}
	}
	return s
}

func (s *PrefixSums) reset() {
	if s == nil {
		return
	}
	for i := range s.Exponents {
		s.Exponents[i] = LowestExponent
	}
}

// begin zeroes the sums and sets their scales, for the step on batch b.
func (s *PrefixSums) begin(eng *tensor.Engine, b *record.Batch) error {
	if s == nil {
		return nil
	}
	// The check for overflow relies on a limit to the number of terms.
	for i := range b.Lanes {
		if records := b.Rows[i+1] - b.Rows[i]; records > s.plan.LaneRecords() {
			return fmt.Errorf("nn: a lane has %d records, but Spec.GlobalBatch allows at most %d", records, s.plan.LaneRecords())
		}
	}

	eng.ClearInt(s.words)
	clear(s.maxima)
	for i, e := range s.Exponents {
		s.Sums[i].Scale = float32(math.Ldexp(1, s.shift-int(e)))
	}
	return nil
}

// Exchange sums the gradient over all ranks with the given all-reduce, which is nil if there is only one rank. It
// reports whether the backward pass of the prefix should run. It should not if no record has contributed a gradient, or
// if the sums may have overflowed, in which case the step will be repeated.
func (s *PrefixSums) Exchange(share func(words []int32) error) (usable bool, err error) {
	if share != nil {
		gathered := s.words[s.plan.Prefix.Size():]
		for i, m := range s.maxima {
			gathered[i] = int32(math.Float32bits(m))
		}
		if err := share(s.words); err != nil {
			return false, err
		}
		for i, word := range gathered {
			s.maxima[i] = math.Float32frombits(uint32(word))
		}
	}

	for i := range s.Sums {
		largest, fits := s.measure(i)
		if !fits {
			return false, nil
		}
		usable = usable || largest > 0
	}
	return usable, nil
}

// measure returns the largest absolute gradient that any record has in matrix i, and whether the sums of that matrix
// are certain not to have overflowed.
func (s *PrefixSums) measure(i int) (largest float32, fits bool) {
	bound := 0.0
	for _, m := range s.Sums[i].Max {
		largest, bound = max(largest, m), bound+float64(m)
	}
	return largest, math.Ldexp(bound*float64(s.plan.LaneRecords()), s.shift-int(s.Exponents[i])) <= capacity
}

// Finite reports whether the gradients of all records are finite.
func (s *PrefixSums) Finite() bool { return s == nil || graph.AllFinite(s.maxima) }

// CheckFinite returns an error that wraps ErrNotFinite if the gradient of some record is NaN or infinite.
func (s *PrefixSums) CheckFinite(of *Stats) error {
	if s.Finite() {
		return nil
	}
	return fmt.Errorf("epoch %d step %d: shared prefix: %w", of.Epoch, of.Step, ErrNotFinite)
}

// overflowed raises the exponents of the sums that may have overflowed, and reports whether there were any.
func (s *PrefixSums) overflowed() (repeat bool) {
	if s == nil {
		return false
	}
	for i, e := range s.Exponents {
		if largest, fits := s.measure(i); !fits && graph.Finite(largest) {
			s.Exponents[i] = max(int32(Exponent(largest)+prefixMargin), e+1)
			repeat = true
		}
	}
	return repeat
}

// follow predicts the exponents for the step after the given update, as Gradient.Follow does for parameters.
func (s *PrefixSums) follow(update int) {
	if s == nil {
		return
	}
	for i, e := range s.Exponents {
		if largest, _ := s.measure(i); largest > 0 {
			s.Exponents[i] = nextExponent(e, Exponent(largest)+prefixMargin, mayFall(update))
		}
	}
}
