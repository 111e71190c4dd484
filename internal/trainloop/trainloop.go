// Package trainloop is the training loop that workers, benchmarks and the estimate of a job's duration share.
//
// An update is one step of all local lanes. If a gradient does not fit its exponent, every rank repeats it:
//
//	batch -> gradient -> all-reduce -> commit
//
// The first steps of a job take this path once more, for a probe of a few records that finds the exponents.
//
// With local steps an update is a round. Each lane takes some steps by itself, one lane after the other,
// and only then do the ranks exchange anything:
//
//	lane 0   step step … step |
//	lane 1                    | step step … step | outer gradient -> all-reduce -> commit
//
// An update that fails leaves the parameters as they were. The loop allocates nothing.
package trainloop

import (
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Learner is the part of nn.Trainer that a Loop drives.
type Learner interface {
	overlap.Learner
	Commit() (nn.Outcome, error)
}

// Replicas is the Learner of a job with local steps. *nn.Replicas implements it.
type Replicas interface {
	Learner
	// Step trains the only lane of a batch by itself. Rewind discards the round.
	Step(b *nn.Batch) error
	Rewind()
}

// Of returns the replicas of a trainer with local steps, and otherwise the trainer.
func Of(t *nn.Trainer) Learner {
	if r := t.Replicas(); r != nil {
		return r
	}
	return t
}

// Loop trains the lanes of one rank.
type Loop struct {
	Learner Learner
	Lanes   []int
	// Read returns the batch of some lanes for a step, which counts from the start of the update. A repeated
	// step reads its batch again.
	Read func(lanes []int, step int) (*nn.Batch, error)

	// Sum computes the gradient and sums it over the ranks, as overlap.Pipeline.Gradient does. It is nil for
	// a rank that trains alone.
	Sum func(b *nn.Batch) error
	// Attempt, unless nil, is called instead of Compute, which it calls in turn.
	Attempt func(steps int) error
	// Repeating, unless nil, is called before a step is computed again, after an overflow or a probe.
	Repeating func(probe bool)

	none nn.Batch // the outer gradient has no records
}

// Update takes one step, or with local steps a round of that many.
func (l *Loop) Update(steps int) (nn.Outcome, error) {
	if r, ok := l.Learner.(Replicas); ok {
		defer r.Rewind()
	}
	attempt := l.Attempt
	if attempt == nil {
		attempt = l.Compute
	}
	for {
		if err := attempt(steps); err != nil {
			return nn.Outcome{}, err
		}
		outcome, err := l.Learner.Commit()
		if err != nil || !outcome.Repeat {
			return outcome, err
		}
		if l.Repeating != nil {
			l.Repeating(outcome.Probe)
		}
	}
}

// Compute does all of an update but its commit. The next call discards the result.
func (l *Loop) Compute(steps int) error {
	r, ok := l.Learner.(Replicas)
	if !ok {
		b, err := l.Read(l.Lanes, 0)
		if err != nil {
			return err
		}
		return l.sum(b)
	}
	r.Rewind()
	for i := range l.Lanes {
		for step := range steps {
			b, err := l.Read(l.Lanes[i:i+1], step)
			if err != nil {
				return err
			}
			if err := r.Step(b); err != nil {
				return err
			}
		}
	}
	return l.sum(&l.none)
}

func (l *Loop) sum(b *nn.Batch) error {
	if l.Sum != nil {
		return l.Sum(b)
	}
	return l.Learner.Gradient(b, nil)
}

// Steps returns the number of steps in the update that begins at a step of an epoch. An epoch has as few
// rounds of at most localSteps steps as possible, of nearly equal length.
func Steps(step, stepsInEpoch, localSteps int) int {
	if localSteps == 0 {
		return 1
	}
	rounds := (stepsInEpoch + localSteps - 1) / localSteps
	number := ((step+1)*rounds + stepsInEpoch - 1) / stepsInEpoch
	return stepsInEpoch*number/rounds - step
}
