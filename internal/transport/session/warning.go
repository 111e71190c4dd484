package session

import (
	"sync"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Warning shows a problem on jobs from when it begins until it ends, however often it recurs in between.
type Warning struct {
	topic  string // what does not work, such as "saving checkpoints"
	outbox *Outbox

	mu     sync.Mutex      // guards raised
	raised map[string]bool // by job
}

// NewWarning returns a warning that no job has yet.
func NewWarning(topic string, out *Outbox) *Warning {
	return &Warning{topic: topic, outbox: out, raised: map[string]bool{}}
}

// Raise shows the warning on a job, unless it is there.
func (w *Warning) Raise(job, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.raised[job] {
		w.raised[job] = true
		w.Tell(job, text)
	}
}

// Withdraw removes the warning from a job.
func (w *Warning) Withdraw(job string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.raised[job] {
		delete(w.raised, job)
		w.Tell(job, "")
	}
}

// Forget drops the warning of a job without withdrawing it.
func (w *Warning) Forget(job string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.raised, job)
	w.outbox.Forget(job, w.topic)
}

// Tell replaces the text of a raised warning.
func (w *Warning) Tell(job, text string) {
	m := Note(job, text)
	m.GetNote().Topic = w.topic
	w.outbox.Fact(job, w.topic, m)
}

// Note returns the message that adds a line to the log of a job.
func Note(job, text string) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: job, Message: text}}}
}
