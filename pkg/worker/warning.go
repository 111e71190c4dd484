package worker

import (
	"sync"

	"github.com/lockstep-ml/lockstep/internal/transport/session"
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

func (w *warning) tell(job, text string) {
	m := note(job, text)
	m.GetNote().Topic = w.topic
	w.outbox.Fact(job, w.topic, m)
}
