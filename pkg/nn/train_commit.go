package nn

import "errors"

// Outcome is the result of Trainer.Commit.
type Outcome struct {
	// Repeat means that the parameters were not updated, and that the caller must compute the gradient of the same
	// batch again. Only the scales at which gradients are converted to integers have changed. Unless Probe is set, the
	// cause is a gradient that was too large for its scale.
	Repeat bool
	// Probe means that the step was a trial run on a few records, to estimate the scale of the gradients. See
	// Trainer.Probing.
	Probe bool
	// LocalRepeats is set only when training with local steps, where each lane (a slice of the batch) takes several
	// steps on its own. It is the largest number of steps that any lane had to repeat in this round because its
	// gradient overflowed.
	LocalRepeats int
	// Loss is the mean loss over the records of all lanes. Metrics holds the metrics in the order of Plan.MetricNames,
	// and is valid until the next call. Both were measured before the update. An undefined metric is NaN.
	Loss    float64
	Metrics []float64
	// LR is the learning rate of the model's update.
	LR float64
	// GradientNorm is the norm of the model's mean gradient before clipping. It is measured in every 8th step, and is 0
	// in the other steps.
	GradientNorm float64
	// Records is the number of records in all lanes of the batch.
	Records int
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums over all ranks. Given the same
// sums, every rank makes exactly the same update. If Commit returns an error or sets Outcome.Repeat, the parameters are
// unchanged. For a job with local steps it returns an error, because such a job is trained through Replicas.
//
// Commit is equivalent to calling Settle, computing all Directions, and calling Apply.
func (t *Trainer) Commit() (Outcome, error) {
	if t.replicas != nil {
		return Outcome{}, errLocalSteps
	}
	return t.commit()
}

var errLocalSteps = errors.New("nn: the job has local_steps, which Trainer.Commit would ignore; " +
	"train it with lockstep.Train or through Trainer.Replicas, or remove local_steps")

// commit implements Commit, but also accepts jobs with local steps (DiLoCo), so that Replicas can use it for each local
// step.
func (t *Trainer) commit() (Outcome, error) {
	if o, err := t.measure(); err != nil || o.Repeat {
		return o, err
	}
	if err := t.fillDirections(); err != nil {
		return Outcome{}, err
	}
	return t.Apply()
}

// Settle is the first half of Commit, for callers that exchange Muon's Directions between the two halves. It checks the
// sums, and does not change the parameters. It sets only the fields Repeat and Probe of the outcome. Unless Repeat is
// set, call Apply to complete the step.
func (t *Trainer) Settle() (Outcome, error) {
	if t.replicas != nil {
		return Outcome{}, errLocalSteps
	}
	return t.measure()
}

// measure implements Settle, the first half of Commit. Unlike Settle, it also accepts jobs with local steps (DiLoCo).
func (t *Trainer) measure() (o Outcome, err error) {
	o, err = t.completeSums()
	if err == nil && !o.Repeat {
		t.norm, err = t.opt.Measure(t.grad, t.stats)
	}
	return o, err
}

// completeSums checks the all-reduced gradient and statistics, and prepares them for the update. The step must be
// repeated if it was only a trial run to estimate the gradient's scale, or if an integer sum has overflowed.
// completeSums then adjusts the fixed-point scales and sets Outcome.Repeat.
func (t *Trainer) completeSums() (Outcome, error) {
	if t.Probing() {
		return t.commitProbe(), nil
	}
	p, s := t.plan, t.stats
	// If the losses and metrics were exchanged in compact form, they were summed as integers, so they may have
	// overflowed like the gradient.
	statsOverflowed := s.Brief != nil && s.Brief.Read(s.Words, p.g.Spec.Lanes)
	if err := s.CheckFinite(); err != nil {
		return Outcome{Repeat: statsOverflowed}, err
	}
	if err := t.grad.Prefix.CheckFinite(s); err != nil {
		return Outcome{}, err
	}
	if t.grad.Overflowed(s) || statsOverflowed {
		return Outcome{Repeat: true}, nil
	}
	if t.grad.Quantizer != nil {
		t.grad.Quantizer.Finish()
	}
	// Losses and metrics are floats. They are added in the order of the lanes, so that all ranks get the same result.
	s.Combine(s.Words, p.g.Layout.Words)
	return Outcome{}, nil
}

// Apply is the second half of Commit, and updates the parameters. If the job uses Muon, all parts of the Directions
// must be filled first. Apply fails only if Settle has not accepted the last gradient.
func (t *Trainer) Apply() (Outcome, error) {
	if t.opt.Pending == nil {
		return Outcome{}, errors.New("nn: Trainer.Apply has no gradient to apply; call Gradient and Settle first")
	}
	p, s := t.plan, t.stats
	factor := t.rateFactor(int(t.opt.Updates[0])) * t.monitor.Slowdown()
	t.opt.Apply(factor)
	t.layers.Run(int(t.opt.Updates[0]), 1)
	if t.calibration != nil {
		t.calibration.commit(int(t.opt.Updates[0]))
	}
	// Predict the exponents with which the next step converts its gradients and statistics to integers.
	t.grad.Follow(s, t.opt)
	if s.Brief != nil {
		s.Brief.Follow(p.g.Spec.Lanes, int(t.opt.Updates[0]))
	}
	s.TakeRanked(func(lane int) []int32 { return s.LaneWords(lane)[p.g.Layout.Ranked:] })
	// Add the step's statistics to those of the epoch. With local steps, Replicas.Commit does that once per round
	// instead.
	if t.replicas == nil {
		t.epoch.Add(&s.Accumulator)
	}
	loss, metrics := s.Results()
	return Outcome{Loss: loss, Metrics: metrics, LR: p.g.Nets[0].Training.LR * factor, GradientNorm: t.norm, Records: int(s.Total[0])}, nil
}
