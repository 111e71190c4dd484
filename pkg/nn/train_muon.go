package nn

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/training"

// Directions are the orthogonalized updates of the optimizer muon in one step, rounded and packed. They are divided
// into one part for each rank, of about equal work.
type Directions interface {
	// Compute computes the updates that are assigned to a rank. The result is bit-identical on every rank. It fails
	// only if the function given to WatchProgress does.
	Compute(rank int) error
	// Parts returns the memory of the parts, by rank. Some may be empty.
	Parts() [][]int32
}

// DivideUpdates divides the Newton-Schulz iterations of muon among some ranks, which changes no result. Commit then
// calls exchange, before it changes anything, to fill all parts: usually by computing its own and gathering the
// others. With a nil exchange, as at first, and with local steps, the trainer computes everything itself.
func (t *Trainer) DivideUpdates(ranks int, exchange func(Directions) error) {
	if exchange == nil || t.replicas != nil {
		t.opt.Divide(1, nil)
		return
	}
	t.opt.Divide(max(ranks, 1), func(d *training.Directions) error { return exchange(d) })
}
