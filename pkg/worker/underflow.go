package worker

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// underflowStep is the second step at which gradients are checked for underflow, counted from 0. The
// first step shows badly scaled inputs, this one the gradients of a network that has begun to learn.
const underflowStep = 256

// checkUnderflow warns if much of the gradient underflows. The worker with lane 0 checks two steps
// of a job, at the cost of computing a few of their records once more.
func (g *generation) checkUnderflow(b *nn.Batch, at position) error {
	step := g.span().globalStep(at)
	if step != 0 && step != underflowStep || g.task.underflow == nil || !slices.Contains(b.Lanes, 0) {
		return nil
	}
	text, err := g.task.underflow(g.replica.learner, b)
	if text != "" {
		session.NewWarning(session.TopicUnderflow, g.outbox).Raise(g.task.job, text)
	}
	return err
}
