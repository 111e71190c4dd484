package runs

import (
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// This file records why a run has stopped before its job had ended, and how the user can continue it.

// interrupted is the state of a run whose recorder was closed, or killed, before the job ended.
const interrupted = "interrupted"

// interrupt marks an unfinished run as interrupted at the time of its last update. The cause replaces the job's reason,
// which explains a state that the job is no longer in.
func (r *Run) interrupt(cause string) {
	at := r.UpdatedAt
	r.Job.State, r.Job.Reason, r.Job.EndedAt = interrupted, cause, &at
}

// logCause adds the cause of an interruption to the run's events. The log of a resumed run would otherwise end with the
// cause of the previous interruption.
func (r *Run) logCause() {
	r.Events = append(slices.Clip(r.Events), jobjson.Event{At: r.Job.EndedAt, Message: r.Job.Reason})
}

// AdviseIfKilled records how to continue the training if this process is killed, and so cannot call [Store.Explain].
// [Recorder.Close] removes the advice.
func (rec *Recorder) AdviseIfKilled(advice string) { rec.run.Advice = advice }

// Explain adds the cause of its end, and advice on how to continue, to a run that has not succeeded. A command knows
// both only after it has stopped its cluster and collected the checkpoints, when the run's recorder is closed already.
// A job that has failed or was cancelled has a cause of its own, and keeps it.
func (s Store) Explain(id, cause, advice string) error {
	lock, err := s.lock(id)
	if err != nil {
		return err
	}
	defer lock.Close()

	r, err := s.read(id)
	if err != nil || r.Job.State == "succeeded" {
		return err
	}
	if r.Job.State == interrupted {
		r.Job.Reason = cause
		r.logCause()
	}
	r.Advice, r.UpdatedAt = advice, time.Now().UTC()

	text, err := encode(r)
	if err != nil {
		return err
	}
	return replace(s.file(id, runFile), text)
}
