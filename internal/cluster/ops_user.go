package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file holds the operations that users request.

// Cancel ends a job, or a hyperparameter search together with its jobs. Cancelling the same job twice is not an error,
// but a job that has succeeded or failed cannot be cancelled.
type Cancel struct {
	Job string `json:"job"`
	// Reason says who or what ended the job or search. If it is empty, a job reads "cancelled by the user".
	Reason string `json:"reason,omitempty"`
	// Lease is the client's fencing token if the job's own client stops the job. It is nil if a user cancels the job
	// with a command.
	Lease *uint64 `json:"lease,omitzero" log:"6"`
}

// searchReasonVersion is the log version from which a cancelled search keeps the Reason.
const searchReasonVersion = 8

func (*Cancel) kind() string { return "cancel" }

func (o *Cancel) apply(s *State, c Command) (string, error) {
	if h := s.searches[o.Job]; h != nil {
		if h.Phase == Cancelled {
			return h.ID, nil
		}
		if !s.Writes(searchReasonVersion) {
			return s.endSearch(c, h.ID, Cancelled, "")
		}
		return s.endSearch(c, h.ID, Cancelled, o.Reason)
	}
	return s.change(o.Job, func(j *Job) error {
		if o.Lease != nil && j.Call.Replaced(*o.Lease) {
			return ErrReplaced
		}
		if j.Phase == Cancelled {
			return nil
		}
		if j.Phase.Ended() {
			return fmt.Errorf("%w: the job has already ended (%s)", ErrPhase, j.Phase)
		}
		j.end(c, Cancelled, cmp.Or(o.Reason, "cancelled by the user"))
		j.log(c.At, c.Node, "%s", j.cancelEvent(s))
		return nil
	})
}

// Resume queues a cancelled or failed job again, and readmits all workers that were kept out of the job.
//
// Resume also unblocks a queued or waiting job that has enough workers but lacks a checkpoint. It drops the checkpoints
// that no live worker has, so that a lost disk does not block the job forever. Resuming a running job changes nothing.
type Resume struct {
	Job string `json:"job"`
	// Present lists the workers that are alive.
	Present []string `json:"present,omitempty"`
	// Held maps each live worker to the training position that it currently holds for this job. The job's own records
	// are not enough, because a worker may have saved a checkpoint and then come back without its disk. A nil map means
	// that the positions are unknown.
	Held map[string]Cursor `json:"held,omitzero"`
}

// Resume builds the operation that queues a stopped job again, using the view's knowledge of the live workers.
func (v View) Resume(j *Job) *Resume {
	op := &Resume{Job: j.ID, Held: map[string]Cursor{}}
	for _, w := range v.Workers {
		op.Present = append(op.Present, w.ID)
		if at, ok := w.Held[j.Key]; ok {
			op.Held[w.ID] = at
		}
	}
	return op
}

func (*Resume) kind() string { return "resume" }

func (o *Resume) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error { return o.resume(s, j, c) })
}

func (o *Resume) resume(s *State, j *Job, c Command) error {
	switch j.Phase {
	case Succeeded:
		return fmt.Errorf("%w: the job has already succeeded, so there is nothing to resume", ErrPhase)
	case Running:
		return nil
	case Queued, Waiting:
		j.forget(s, c, o)
		if s.Writes(5) {
			j.dropLostClient(c)
		}
	default:
		if err := s.admits(j.Owner, j.MinWorkers); err != nil {
			return err
		}
		if err := s.hasData(j.Data); err != nil {
			return fmt.Errorf("%w: the job's dataset was removed; add it again, and then submit a new job", err)
		}
		j.enter(Queued, "queued: resumed")
		j.Error, j.EndedAt = "", time.Time{}
		j.dropOptimizer()
		if !j.Fed { // A job that gets its batches from a client needs a client again, so it keeps these settings.
			j.Supervised, j.WithOptimizer = false, false
		}
		j.log(c.At, c.Node, "%s", j.resumeEvent(s))
	}
	j.Attempts, j.Suspended, j.Suspensions, j.Crashes, j.GuestDeaths = 0, nil, nil, nil, nil
	j.Excluded, j.ExcludedFor = nil, Blame{}
	return nil
}

// forget drops the checkpoints that no live worker has and that have no durable copy. It does nothing while the job has
// too few workers anyway, because the workers that are still to come may have the files.
func (j *Job) forget(s *State, c Command, o *Resume) {
	if len(o.Present) < j.MinWorkers {
		return
	}
	var kept []Checkpoint
	for _, k := range j.Checkpoints {
		has := slices.DeleteFunc(slices.Clone(o.Present), func(w string) bool {
			at, ok := o.Held[w]
			return o.Held != nil && (!ok || at.Compare(k.Cursor) < 0)
		})
		if k.heldBy(has) || k.durable() {
			kept = append(kept, k)
			continue
		}
		j.log(c.At, c.Node, "checkpoint at %s given up: its workers %v are absent or have lost it", s.position(k.Cursor), k.Workers)
	}
	j.Checkpoints = kept
}

// Delete removes a job or a search that has ended. The workers then delete its files. Deleting the same job twice is
// not an error, because a request may be retried if the leader fails before it has answered.
type Delete struct {
	Job string `json:"job"`
	// KeepBest applies to a search. It deletes only the jobs of the losing trials, and keeps the job of the best trial.
	KeepBest bool `json:"keep_best,omitempty"`
}

func (*Delete) kind() string { return "delete" }

func (o *Delete) apply(s *State, _ Command) (string, error) {
	if h := s.searches[o.Job]; h != nil {
		return s.deleteSearch(h, o.KeepBest)
	}
	j, err := s.Job(o.Job)
	if err != nil && s.wasDeleted(o.Job) {
		return o.Job, nil
	}
	if err != nil {
		return "", err
	}
	if s.searching(j) {
		return "", fmt.Errorf("%w: %s is a trial of search %s, which needs its results; wait for the search to end, or cancel it", ErrPhase, j.ID, j.Search)
	}
	if !j.Phase.Ended() {
		return "", fmt.Errorf("%w: %s cannot be deleted while it is %s; cancel it first", ErrPhase, j.ID, j.Phase)
	}
	s.forget(j)
	return j.ID, nil
}

// Note adds a line to a job's log.
type Note struct {
	Job     string `json:"job"`
	Worker  string `json:"worker"`
	Message string `json:"message"`
	// Topic is optional. If it is set, the message is also shown as a [Warning] about the topic. An empty Message then
	// withdraws the worker's earlier warning about the topic.
	Topic string `json:"topic,omitempty"`
	// Lasting means that the warning is about the model rather than the worker. Such a warning stays after the worker
	// has left and the job has ended.
	Lasting bool `json:"lasting,omitempty"`
}

func (*Note) kind() string { return "note" }

func (o *Note) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Topic != "" {
			j.warn(c, o)
		} else {
			j.log(c.At, o.Worker, "%s", o.Message)
		}
		return nil
	})
}
