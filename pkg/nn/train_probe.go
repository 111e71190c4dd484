package nn

import "slices"

// Probing reports whether the next Gradient is a probe, a trial run that estimates the scale of the gradients. The
// trainer needs that scale to convert gradients to integers, so the first steps of a job begin with a probe if some
// parameter has had no gradient yet.
//
// A probe computes only the first records of lane 0. Its Stats must be summed over the ranks, but its Buckets need not
// be. Its Commit updates no parameters, and sets Outcome.Repeat and Outcome.Probe.
func (t *Trainer) Probing() bool { return t.grad.NeedsProbe(t.opt) }

// probeBatch returns the records of b on which the scale of the gradients is estimated: the first few of lane 0. A rank
// that does not have lane 0 gets an empty batch, so that it still takes part in the exchanges between ranks. With local
// steps, every lane uses its own records.
func (t *Trainer) probeBatch(b *Batch) *Batch {
	i := slices.Index(b.Lanes, 0)
	return t.exec.run.Head(b, max(i, 0), i < 0 && t.replicas == nil)
}

// commitProbe chooses the initial fixed-point scales of the gradients from the largest gradient values in a probe (a
// trial run on a few records).
func (t *Trainer) commitProbe() Outcome {
	if s := t.stats; s.Brief != nil {
		s.Brief.Estimate(t.plan.g.Spec.Lanes)
		s.Brief.Read(s.Words, t.plan.g.Spec.Lanes)
	}
	t.grad.Estimate(t.stats)
	return Outcome{Repeat: true, Probe: true}
}
