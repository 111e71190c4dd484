package nn

// Directions are the orthogonalized updates of the optimizer muon in one step, rounded and packed. They are divided
// into one part for each rank, of about equal work.
type Directions interface {
	// Compute computes the updates that are assigned to a rank. The result is bit-identical on every rank. It fails
	// only if the function given to WatchProgress does.
	Compute(rank int) error
	// Parts returns the memory of the parts, by rank. Some may be empty.
	Parts() [][]int32
}

// division says how a trainer's Directions are computed.
type division struct {
	ranks    int // see DivideUpdates
	exchange func(Directions) error
	due      []Directions // the result of Trainer.Directions, here so that it is not allocated
}

// Directions returns those of each network that the step updates with muon, divided among some ranks. They are valid from
// Settle until Apply or the next Gradient. The number of ranks changes no result.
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

// WatchDirections sets a function that [Directions.Compute] calls after each matrix, with the number of words at the start of
// its part that are final. Those may be sent while it continues. The calls come from any thread, but one at a time.
func (t *Trainer) WatchDirections(computed func(words int)) { t.opt.Computed = computed }

// DivideUpdates divides the Newton-Schulz iterations of muon among some ranks, which changes no result. Commit then
// calls exchange, before it changes anything, to fill all parts: usually by computing its own and gathering the
// others. With a nil exchange, as at first, and with local steps, the trainer computes everything itself.
func (t *Trainer) DivideUpdates(ranks int, exchange func(Directions) error) {
	if exchange == nil || t.replicas != nil {
		ranks, exchange = 1, nil
	}
	t.division.ranks, t.division.exchange = ranks, exchange
}

// fillDirections fills all parts of the Directions, for Commit.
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
