package nn

// Directions holds the orthogonalized updates that the Muon optimizer makes in one step, in quantized and packed form.
// They are divided into one part for each rank, so that all ranks have about the same amount of work.
type Directions interface {
	// Compute fills the part that is assigned to the given rank. The result is bit-identical on whichever machine
	// computes it. Compute fails only if the function given to Trainer.WatchProgress returns an error.
	Compute(rank int) error
	// Parts returns the buffer of each rank's part. Some parts may be empty.
	Parts() [][]int32
}

// division records how the computation of Muon's updates is divided among the ranks. Trainer.DivideUpdates sets it.
type division struct {
	ranks    int
	exchange func(Directions) error
	due      []Directions // the result of Trainer.Directions, kept here to avoid an allocation
}

// Directions returns the Muon updates of the current step, divided among the given number of ranks. There is one entry
// for each network that the step updates with Muon. The entries are valid from Settle until Apply or the next Gradient.
// The number of ranks does not affect the result of training.
func (t *Trainer) Directions(ranks int) []Directions {
	due := t.division.due[:0]
	for n := range t.plan.g.Nets {
		if d := t.opt.Directions(n, max(ranks, 1)); d != nil {
			due = append(due, d)
		}
	}
	t.division.due = due
	return due
}

// WatchDirections sets a function that [Directions.Compute] calls after it has orthogonalized each matrix. The argument
// is the number of int32s at the beginning of the rank's buffer that are complete, and can be sent while Compute
// continues. The calls may come from any thread, but never concurrently.
func (t *Trainer) WatchDirections(computed func(words int)) { t.opt.Computed = computed }

// DivideUpdates divides Muon's Newton-Schulz iterations among the given number of ranks, which does not affect the
// result. Before Commit changes any state, it then calls the given function to fill all parts of the Directions. That
// function usually computes this rank's part, and gathers the other parts.
//
// The trainer computes all parts itself if the function is nil, which is the default, or if the job has local steps.
func (t *Trainer) DivideUpdates(ranks int, exchange func(Directions) error) {
	if exchange == nil || t.replicas != nil {
		ranks, exchange = 1, nil
	}
	t.division.ranks, t.division.exchange = ranks, exchange
}

// fillDirections obtains all of Muon's updates for the current step. It either computes them locally, or calls the
// function that was given to DivideUpdates.
func (t *Trainer) fillDirections() error {
	fill := t.division.exchange
	if fill == nil {
		fill = func(d Directions) error { return d.Compute(0) }
	}
	for _, d := range t.Directions(t.division.ranks) {
		if err := fill(d); err != nil {
			return err
		}
	}
	return nil
}
