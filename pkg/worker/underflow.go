package worker

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// underflowStep is the global step at which gradients are checked for underflow a second time. The first check, at step
// 0, reveals badly scaled inputs. The second examines the gradients of a network that has begun to learn.
const underflowStep = 256

// checkUnderflow warns if much of the gradient is too small for the integers in which it is summed. The check
// recomputes a few records. It runs only at two steps of a job, and only on the worker that has the first slice of the
// batch (lane 0).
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
