package nn

import "errors"

// Outcome is the result of a commit.
type Outcome struct {
	// Repeat means that only the exponents have changed: compute the gradient of the same batch
	// again. Unless Probe is set, a gradient was too large for its exponent.
	Repeat bool
	// Probe means that only a few records were computed: see Trainer.Probing.
	Probe bool
	// LocalRepeats is the largest number of steps that a lane has repeated in a round of local steps.
	LocalRepeats int
	// Loss is the mean over the records of all lanes. Metrics are in the order of
	// Plan.MetricNames and are valid until the next call. Both were measured before the
	// update. An undefined metric is NaN.
	Loss    float64
	Metrics []float64
	// LR is the learning rate of the model's update.
	LR float64
	// GradientNorm is the norm of the model's mean gradient before clipping. It is measured in
	// every 8th step, and 0 in the others.
	GradientNorm float64
	// Records is the number of records in all lanes of the batch.
	Records int
}

// Commit updates the parameters from Buckets and Stats, which must by now hold the sums
// over all ranks. Given the same sums, every rank does exactly the same. If it returns an
// error or asks to repeat the step, the parameters are unchanged. A trainer with local steps
// returns an error: its Replicas train it.
//
// Commit is Settle, the computation of all Directions, and Apply.
func (t *Trainer) Commit() (Outcome, error) {
	if t.replicas != nil {
		return Outcome{}, errLocalSteps
	}
	return t.commit()
}

var errLocalSteps = errors.New("nn: the job has local_steps, which Trainer.Commit would ignore; " +
	"train it with lockstep.Train or through Trainer.Replicas, or remove local_steps")

// commit is Commit, also for the step of one replica.
func (t *Trainer) commit() (Outcome, error) {
	if o, err := t.measure(); err != nil || o.Repeat {
		return o, err
	}
	if err := t.fillDirections(); err != nil {
		return Outcome{}, err
	}
	return t.Apply()
}

// Settle is the first part of Commit, for ranks that exchange Directions: it checks the sums, and leaves the parameters
// unchanged. Of the outcome it sets only Repeat and Probe. Unless the step must be repeated, Apply completes it.
func (t *Trainer) Settle() (Outcome, error) {
	if t.replicas != nil {
		return Outcome{}, errLocalSteps
	}
	return t.measure()
}

// measure is Settle, also for the step of one replica.
func (t *Trainer) measure() (o Outcome, err error) {
	if o, err = t.completeSums(); err == nil && !o.Repeat {
		t.norm, err = t.opt.Measure(t.grad, t.stats)
	}
	return o, err
}

// completeSums completes the sums of a step and its statistics, unless the step must be repeated.
func (t *Trainer) completeSums() (Outcome, error) {
	if t.Probing() {
		return t.commitProbe(), nil
	}
	p, s := t.plan, t.stats
	late := s.Brief != nil && s.Brief.Read(s.Words, p.g.Spec.Lanes)
	if err := s.CheckFinite(); err != nil {
		return Outcome{Repeat: late}, err
	}
	if t.grad.Overflowed(s) || late {
		return Outcome{Repeat: true}, nil
	}
	if t.grad.Quantizer != nil {
		t.grad.Quantizer.Finish()
	}
	s.Combine(s.Words, p.g.Layout.Words)
	return Outcome{}, nil
}

// Apply is the last part of Commit: it updates the parameters. All parts of the Directions must be filled.
// It fails only if Settle has not accepted the last gradient.
func (t *Trainer) Apply() (Outcome, error) {
	if t.opt.Pending == nil {
		return Outcome{}, errors.New("nn: Trainer.Apply has no settled gradient; call Gradient and Settle first")
	}
	p, s := t.plan, t.stats
	factor := t.rateFactor(int(t.opt.Updates[0])) * t.monitor.Slowdown()
	t.opt.Apply(factor)
	t.layers.Run(0)
	if t.calibration != nil {
		t.calibration.commit(int(t.opt.Updates[0]))
	}
	t.grad.Follow(s, t.opt)
	if s.Brief != nil {
		s.Brief.Follow(p.g.Spec.Lanes, int(t.opt.Updates[0]))
	}
	s.TakeRanked(func(lane int) []int32 { return s.LaneWords(lane)[p.g.Layout.Ranked:] })
	if t.replicas == nil { // otherwise Replicas.Commit adds the whole round
		t.epoch.Add(&s.Accumulator)
	}
	loss, metrics := s.Results()
	return Outcome{Loss: loss, Metrics: metrics, LR: p.g.Nets[0].Training.LR * factor, GradientNorm: t.norm, Records: int(s.Total[0])}, nil
}
