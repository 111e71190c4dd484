// Package trainloop runs the training steps of one rank. Workers, benchmarks and the estimate of a job's duration all
// use this loop.
//
// # Terms
//
//	lane     one of the fixed slices of every global batch; each rank computes some of the lanes
//	rank     a worker's position in the all-reduce ring
//	bucket   a group of gradients that are all-reduced together
//	update   one change of the parameters: a step, or a round of local steps
//	attempt  one try at computing an update; it may end with the request to repeat it
//	probe    an attempt on a few records that only estimates the exponents (see below)
//
// The gradients of the lanes are summed as integers. Integer addition is associative, so the sum does not depend on how
// the lanes are divided among the ranks. For the conversion to integers, all gradients of a parameter tensor share one
// exponent. Probes estimate the exponents in the first steps of a job, and afterwards the exponents follow the largest
// values of recent steps.
//
// # The stages of a step
//
// [Loop.Attempt] runs these stages in order:
//
//  1. Read the batch. The data loader has prepared the records of this rank's lanes in advance. If records differ in
//     length, all ranks derive the same new division of the lanes for this step from the token counts and the speeds of
//     the ranks (pkg/worker/balance.go).
//  2. Run the forward pass and the loss, with all local lanes merged into one batch. Some losses, such as the
//     contrastive loss, compare each record with the whole global batch. For these the ranks first all-gather the
//     loss's inputs for every record. If the records of a language model begin with the same tokens (a shared prefix),
//     each rank first computes those tokens once, and keeps their keys and values for the records.
//  3. Run the backward pass, starting with the last layer. The gradient of a parameter is computed per lane, converted
//     to integers with the shared exponent, and added to the gradients of the other local lanes. With a shared prefix,
//     the ranks then all-reduce the gradient of its keys and values, and wait for that sum. Each rank needs it for the
//     backward pass of the prefix, which comes last.
//  4. All-reduce each bucket as soon as its last gradient is final, while the backward pass continues. An all-reduce is
//     a reduce-scatter followed by an all-gather. With a shared prefix, gradients become final only in the backward
//     pass of the prefix, so the all-reduce overlaps only with that pass.
//  5. All-reduce the statistics. Row counts, losses, metrics and gradient maxima form one small integer vector with
//     separate slots for every lane. It travels with the last buckets if that is faster. Afterwards all ranks have the
//     same numbers, and combine them in lane order.
//  6. Check for overflow. If the maxima of a gradient add up to more than its integers can hold, all ranks notice,
//     raise the exponent and repeat the step. Nothing has been committed yet. A probe also ends here. It computes only
//     a few records of lane 0, and skips stage 4.
//  7. With the Muon optimizer, each rank orthogonalizes some of the matrices. The ranks all-gather the finished
//     updates, quantized to 8 or 4 bits, while they compute the next ones. If the first steps on a ring show that this
//     costs more time than it saves, every rank computes all matrices.
//  8. Apply the update. Averaging, clipping and the optimizer run identically on every rank, in one pass that also
//     zeroes the gradient sums.
//
// An attempt that fails leaves the parameters unchanged. An all-reduce that has finished on one rank may still fail on
// another, so after the loss of a worker the ranks may differ by one step. Package worker repairs that by copying the
// most advanced state.
//
// # Communication within a step
//
// In stage 3, batch_norm, a contrastive loss and networks with several outputs exchange a few numbers between the
// ranks; batch_norm sends fixed-point sums. If the ranks are on different machines, the gradient of a convolution's
// weights is computed during that wait. The gradient of a large embedding is sparse: the ranks begin the step by
// all-gathering the ids that they look up, and the last bucket holds only those rows.
//
// In stage 4, the data travel as raw frames over gRPC. Neighbors on one machine share memory and send only the frame
// headers. In the first steps on a ring, the ranks measure how many buckets to all-reduce at once (package overlap). If
// the job quantizes its gradients (the job field "gradients"), the all-gather of one bucket travels together with the
// reduce-scatter of the next.
//
// # Verification
//
// In a sample of the steps, each rank also computes the lanes and the Muon matrices of its neighbor. The ranks compare
// digests of the results before stage 8, which detects a machine that computes wrongly (package verify).
//
// # Local steps
//
// In a job with local steps, an update is a round. Each lane takes several optimizer steps on its own, one lane after
// the other. The ranks communicate only at the end of the round:
//
//	lane 0   step step … step |
//	lane 1                    | step step … step | outer gradient -> all-reduce -> commit
//
// # Cost
//
// The loop allocates no memory.
package trainloop

import (
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Update trains one step or, in a job with local steps, one round of the given number of steps. It repeats the attempt
// until the update is committed or an error occurs.
func (l *Loop) Update(steps int) (nn.Outcome, error) {
	for {
		if outcome, err := l.Attempt(steps, false); err != nil || !outcome.Repeat {
			return outcome, err
		}
	}
}

// Attempt computes one parameter update and applies it. If the returned outcome has Repeat set, nothing was applied and
// the caller must try again.
//
// If verified is true, each rank also recomputes its neighbor's work, and the ranks compare the results before they
// apply the update. The package comment describes the stages.
func (l *Loop) Attempt(steps int, verified bool) (o nn.Outcome, err error) {
	l.trainer.KeepAwake(true)
	defer l.trainer.KeepAwake(false)
	defer l.discard()

	// In a verified attempt, compute the gradient of the next rank first, and keep only its digest.
	lanesOf := func(offset int) error { return l.recompute(&l.Neighbors[offset-1], steps) }
	if err := l.verifier.Begin(verified, lanesOf); err != nil {
		return o, err
	}
	// Stage 1: read the batch. In a job with local steps, this call also runs all local optimizer steps that precede
	// the next all-reduce.
	batch, err := l.records(&l.Source, steps)
	if err != nil {
		return o, err
	}
	if err := l.ring.Begin(l.kind(verified)); err != nil {
		return o, err
	}
	// Stages 2 to 4: run the forward and backward passes. Each finished bucket of gradients is all-reduced while the
	// backward pass continues.
	if err := l.gradient(batch); err != nil {
		return o, err
	}
	// Stage 5: wait for the all-reduce of the last gradient buckets and of the statistics, such as the loss.
	if err := l.ring.Wait(); err != nil {
		return o, err
	}
	if err := l.verifier.Compare(l.work, lanesOf); err != nil {
		return o, err
	}
	l.times.Enter(timeline.Update)
	if l.replicas != nil {
		// The job uses local steps, so this update is the outer step that combines their results. It cannot overflow
		// and does not use Muon, so it can be committed right away.
		return l.replicas.Commit()
	}
	// Stage 6: check the summed gradient. The step must be repeated if the integer sum overflowed, or if this attempt
	// only estimated the gradient's scale.
	if o, err = l.trainer.Settle(); err != nil || o.Repeat {
		return o, err
	}
	own, parts := l.ring.Division()
	// Stage 7: with the Muon optimizer, divide the orthogonalization among the ranks and all-gather the results.
	for _, d := range l.trainer.Directions(parts) {
		if err := l.orthogonalizeAndGather(d, own, verified); err != nil {
			return o, err
		}
	}
	// Stage 8: average and clip the gradient, and run the optimizer.
	return l.trainer.Apply()
}

// records reads the batch of a step. In a job with local steps, it instead runs all local steps that precede the next
// all-reduce, for each lane (slice of the global batch) in turn. It then returns an empty batch, because the outer
// gradient is computed without records.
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

// Probing reports whether the next attempt is a probe. A probe computes a few records to estimate the scale of the
// gradients, and does not update the parameters. See [nn.Trainer.Probing].
func (l *Loop) Probing() bool { return l.replicas == nil && l.trainer.Probing() }

// kind returns the kind of all-reduce that the next attempt needs.
func (l *Loop) kind(verified bool) overlap.Kind {
	switch {
	case l.Probing():
		return overlap.Probe
	case verified:
		return overlap.Exact
	}
	return overlap.Plain
}

// gradient runs the forward and backward passes. Except in a probe, the backward pass calls bucketReady for each bucket
// of gradients that it has finished.
func (l *Loop) gradient(b *nn.Batch) error {
	ready := l.ready
	if l.Probing() {
		ready = nil
	}
	err := l.Learner.Gradient(b, ready)
	l.verifier.Stats(l.Learner.Stats(), l.replicas != nil || l.trainer.Finite())
	return err
}

// bucketReady starts the all-reduce of gradient bucket i. While the rank recomputes a neighbor's gradient for
// verification, the bucket is only hashed and is not sent.
func (l *Loop) bucketReady(i int) {
	l.verifier.Bucket(&l.buckets[i])
	if !l.verifier.Recomputing() {
		l.ring.Ready(i)
	}
}

// recompute computes the gradient of another rank's records, so that the verifier can compare the two ranks' results.
func (l *Loop) recompute(from *Source, steps int) error {
	b, err := l.records(from, steps)
	if err != nil {
		return err
	}
	return l.gradient(b)
}

// orthogonalizeAndGather computes this rank's part of the Muon update and all-gathers the parts of all ranks. Finished
// matrices are sent while later ones are still being computed.
//
// A wrong part would corrupt the parameters identically on every rank, so comparing the ranks' parameters could not
// detect it. The parts are therefore verified in the same way as gradients.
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

// discard cleans up after an attempt. It abandons an unfinished verification and rolls back local steps that were not
// committed.
func (l *Loop) discard() {
	l.verifier.Close()
	if l.replicas != nil {
		l.replicas.Rewind()
	}
}

// Steps returns the number of steps in the update that begins at the given step of an epoch. Without local steps, that
// is always 1. Otherwise the epoch is divided into as few rounds as possible, which are of nearly equal length and have
// at most localSteps steps each.
func Steps(step, stepsInEpoch, localSteps int) int {
	if localSteps == 0 {
		return 1
	}
	rounds := (stepsInEpoch + localSteps - 1) / localSteps
	number := ((step+1)*rounds + stepsInEpoch - 1) / stepsInEpoch
	return stepsInEpoch*number/rounds - step
}
