// Package trainloop is the training loop that workers, benchmarks and the estimate of a job's duration share.
//
// An update is one step of all local lanes. If a gradient does not fit its exponent, every rank repeats it:
//
//	batch -> gradient -> all-reduce -> settle -> all-gather of Muon's updates -> apply
//
// The first steps of a job take this path once more, for a probe of a few records that finds the exponents.
//
// With local steps an update is a round. Each lane takes some steps by itself, one lane after the other,
// and only then do the ranks exchange anything:
//
//	lane 0   step step … step |
//	lane 1                    | step step … step | outer gradient -> all-reduce -> commit
//
// [Loop.Attempt] has the whole sequence. An update that fails leaves the parameters as they were. The loop allocates nothing.
package trainloop

import (
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Update takes one step, or with local steps a round of that many, in as many attempts as that needs.
func (l *Loop) Update(steps int) (nn.Outcome, error) {
	for {
		if outcome, err := l.Attempt(steps, false); err != nil || !outcome.Repeat {
			return outcome, err
		}
	}
}

// Attempt computes an update, and commits it unless the outcome asks to repeat it. If it is verified, each rank also
// does the work of its neighbor. The numbers follow "The life of a step" in ARCHITECTURE.md.
func (l *Loop) Attempt(steps int, verified bool) (o nn.Outcome, err error) {
	l.trainer.KeepAwake(true)
	defer l.trainer.KeepAwake(false)
	defer l.discard()

	lanesOf := func(offset int) error { return l.recompute(&l.Neighbors[offset-1], steps) }
	if err := l.verifier.Begin(verified, lanesOf); err != nil {
		return o, err
	}
	batch, err := l.records(&l.Source, steps) // 1: the records; with local steps, each lane trains on its own
	if err != nil {
		return o, err
	}
	if err := l.ring.Begin(l.kind(verified)); err != nil {
		return o, err
	}
	if err := l.gradient(batch); err != nil { // 2 to 4: forward and backward, while final buckets go round the ring
		return o, err
	}
	if err := l.ring.Wait(); err != nil { // 5: the last buckets, and the statistics
		return o, err
	}
	if err := l.verifier.Compare(l.work, lanesOf); err != nil {
		return o, err
	}
	if l.times.Enter(timeline.Update); l.replicas != nil {
		return l.replicas.Commit() // an outer step neither overflows nor uses Muon
	}
	if o, err = l.trainer.Settle(); err != nil || o.Repeat { // 6: an overflow or a probe
		return o, err
	}
	own, parts := l.ring.Division()
	for _, d := range l.trainer.Directions(parts) { // 7: Muon
		if err := l.orthogonalizeAndGather(d, own, verified); err != nil {
			return o, err
		}
	}
	return l.trainer.Apply() // 8: mean, clipping and optimizer
}

// records returns the batch of a step. With local steps it trains the round instead, whose outer gradient needs no records.
func (l *Loop) records(from *Source, steps int) (*nn.Batch, error) {
	if l.replicas == nil {
		return from.Read(from.Lanes, 0)
	}
	l.replicas.Rewind()
	for i := range from.Lanes {
		for step := range steps {
			b, err := from.Read(from.Lanes[i:i+1], step)
			if err != nil {
				return nil, err
			}
			if err := l.replicas.Step(b); err != nil {
				return nil, err
			}
		}
	}
	if !l.verifier.Recomputing() {
		l.times.Enter(timeline.Update)
	}
	return &l.none, nil
}

// Probing reports whether the next attempt is a probe: see nn.Trainer.Probing.
func (l *Loop) Probing() bool { return l.replicas == nil && l.trainer.Probing() }

// kind returns what the next attempt needs of the ring.
func (l *Loop) kind(verified bool) overlap.Kind {
	switch {
	case l.Probing():
		return overlap.Probe
	case verified:
		return overlap.Exact
	}
	return overlap.Plain
}

// gradient runs the forward and the backward pass, which calls bucketReady.
func (l *Loop) gradient(b *nn.Batch) error {
	ready := l.ready
	if l.Probing() {
		ready = nil
	}
	err := l.Learner.Gradient(b, ready)
	l.verifier.Stats(l.Learner.Stats(), l.replicas != nil || l.trainer.Finite())
	return err
}

// bucketReady sends a bucket of this rank's gradient round the ring.
func (l *Loop) bucketReady(i int) {
	if l.verifier.Bucket(&l.buckets[i]); !l.verifier.Recomputing() {
		l.ring.Ready(i)
	}
}

// recompute computes the gradient of another rank, for the verifier.
func (l *Loop) recompute(from *Source, steps int) error {
	b, err := l.records(from, steps)
	if err != nil {
		return err
	}
	return l.gradient(b)
}

// orthogonalizeAndGather computes this rank's part of Muon's update, while the ring all-gathers what is final. Each
// part reaches all replicas, so they are verified as the lanes are.
func (l *Loop) orthogonalizeAndGather(d nn.Directions, own int, verified bool) error {
	parts := d.Parts()
	if len(parts) == 1 {
		return d.Compute(0)
	}
	partOf := func(offset int) error {
		rank := (own + offset) % len(parts)
		err := d.Compute(rank)
		l.verifier.Hash(parts[rank])
		return err
	}
	if err := l.verifier.Begin(verified, partOf); err != nil {
		return err
	}
	l.ring.BeginGather(parts)
	if err := d.Compute(own); err != nil {
		return err
	}
	if err := l.ring.Gather(); err != nil {
		return err
	}
	l.verifier.Gathered(parts, own)
	return l.verifier.Compare("the update", partOf)
}

// discard drops what an attempt has not committed.
func (l *Loop) discard() {
	if l.verifier.Close(); l.replicas != nil {
		l.replicas.Rewind()
	}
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
