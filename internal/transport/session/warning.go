package session

import (
	"sync"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Warning reports one kind of problem on a worker, such as failing checkpoints, as a warning on each job that it
// affects. The warning is shown once per job until it is withdrawn, however often the problem recurs.
type Warning struct {
	topic  string // topic describes the failing activity, such as "saving checkpoints".
	outbox *Outbox

	mu     sync.Mutex      // guards raised
	raised map[string]bool // raised is the set of ids of the jobs that currently show the warning.
}

// NewWarning returns a warning for the given topic. It is not shown on any job until Raise is called.
func NewWarning(topic string, out *Outbox) *Warning {
	return &Warning{topic: topic, outbox: out, raised: map[string]bool{}}
}

// Raise shows the warning on a job, unless the job already shows it.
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

// Forget discards the worker's own record of a job's warning, without asking the coordinator to remove the warning.
func (w *Warning) Forget(job string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.raised, job)
	w.outbox.Forget(job, w.topic)
}

// Tell replaces the text of a warning that has already been raised on a job.
func (w *Warning) Tell(job, text string) {
	m := Note(job, text)
	m.GetNote().Topic = w.topic
	w.outbox.Fact(job, w.topic, m)
}

// Note returns the message that adds a line to the log of a job.
func Note(job, text string) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: job, Message: text}}}
}
