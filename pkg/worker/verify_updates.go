package worker

import (
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// checkedLearner is the learner of a stepper's pipeline. With muon every rank computes a part of the update for all
// replicas, so a step that is verified also verifies those parts, in the same way as the lanes.
type checkedLearner struct {
	*tap
	stepper *stepper
}

// DivideUpdates implements overlap.Divider.
func (l checkedLearner) DivideUpdates(ranks int, exchange func(nn.Directions) error) {
	divider, ok := l.Learner.(overlap.Divider)
	switch {
	case !ok:
	case exchange == nil:
		divider.DivideUpdates(ranks, nil)
	default:
		divider.DivideUpdates(ranks, func(d nn.Directions) error {
			if !l.stepper.checking {
				return exchange(d)
			}
			return l.stepper.verifiedUpdates(d, exchange)
		})
	}
}

// verifiedUpdates calls exchange, and returns a mismatchError if a rank's part is not what another rank computes for it.
func (s *stepper) verifiedUpdates(d nn.Directions, exchange func(nn.Directions) error) error {
	tap, parts := &s.verifier.tap, d.Parts()
	own := func() error {
		err := exchange(d)
		tap.gathered(parts, s.rank)
		return err
	}
	return s.verified(s.ctx, "the update", own, func(offset int) error {
		rank := (s.rank + offset) % len(parts)
		err := d.Compute(rank)
		tap.hash(parts[rank])
		return err
	})
}
