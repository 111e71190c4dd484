package worker

import (
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// warning shows a problem on jobs from when it begins until it ends, however often it recurs in between.
type warning struct {
	topic  string // what does not work, such as "saving checkpoints"
	outbox *session.Outbox

	mu     sync.Mutex      // guards raised
	raised map[string]bool // by job
}

func newWarning(topic string, out *session.Outbox) *warning {
	return &warning{topic: topic, outbox: out, raised: map[string]bool{}}
}

func (w *warning) raise(job, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.raised[job] {
		w.raised[job] = true
		w.tell(job, text)
	}
}

func (w *warning) withdraw(job string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.raised[job] {
		delete(w.raised, job)
		w.tell(job, "")
	}
}

func (w *warning) forget(job string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.raised, job)
	w.outbox.Forget(job, w.topic)
}

func (w *warning) tell(job, text string) {
	m := note(job, text)
	m.GetNote().Topic = w.topic
	w.outbox.Fact(job, w.topic, m)
}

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
		newWarning(session.TopicUnderflow, g.outbox).raise(g.task.job, text)
	}
	return err
}
