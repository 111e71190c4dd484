package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file suspends jobs. A suspension does not change the resulting model at all, and repeats at most one step.
//
//	         Preempt                      Vacate                         Start
//	running ---------> waiting, saving ----------> waiting, no members ---------> running
//
// While the job is saving, its members finish their step and write a checkpoint. Then they are free, and one of them
// uploads the checkpoint in the background (see Job.Handover).

// maxIdle is how long a waiting job may hold on to workers that another job needs, in order to keep its training state
// in their memory. After that, the waiting job can be suspended.
const maxIdle = time.Minute

// Preempt begins to suspend a job: its workers save a checkpoint, so that they can be freed. If they are already
// saving, Preempt only updates Job.Orderly.
type Preempt struct {
	Job string `json:"job"`
	// Generation identifies the job's set of workers at the time of this decision. If it no longer equals
	// Job.Generation, the operation is outdated and is rejected.
	Generation uint64 `json:"generation"`
	Reason     string `json:"reason"`
	Cause      Cause  `json:"cause,omitzero" log:"6"`
	// Orderly means that the ring is intact, so the workers first finish their current step.
	Orderly bool `json:"orderly,omitempty"`
}

func (*Preempt) kind() string { return "preempt" }

func (o *Preempt) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		j.Orderly = o.Orderly
		if j.Turn.Saving {
			return nil
		}
		j.preempt(c, o.Reason)
		j.Cause = o.Cause
		return nil
	})
}

func (j *Job) preempt(c Command, reason string) {
	j.enter(Waiting, reason)
	j.HeldAt, j.Turn = c.At, Turn{Ended: c.At, Favoured: j.Turn.Favoured, Saving: true}
	j.Invited, j.Blames, j.BrokenAt = nil, nil, time.Time{}
	j.log(c.At, c.Node, "%s", reason)
}

// Vacate completes the suspension of a job by freeing its workers, once each of them has saved a checkpoint or is lost.
type Vacate struct {
	Job string `json:"job"`
	// Generation identifies the job's set of workers at the time of this decision. If it no longer equals
	// Job.Generation, the operation is outdated and is rejected.
	Generation uint64 `json:"generation"`
}

func (*Vacate) kind() string { return "vacate" }

func (o *Vacate) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Generation != j.Generation || !j.Turn.Saving {
			return fmt.Errorf("%w: the job's workers (generation %d) were not released, "+
				"because the job is no longer being suspended or its workers have changed", ErrStale, o.Generation)
		}
		j.dropWarnings(nil)
		j.Members, j.Turn.Saving, j.Reached, j.HeldAt = nil, false, j.floorCursor(), c.At
		j.log(c.At, c.Node, "its workers are free; it will continue from %s", s.position(j.Reached))
		return nil
	})
}

// suspend decides that j saves a checkpoint and gives up all of its workers.
func (p *planner) suspend(j *Job, why string) {
	reason := "suspended " + why
	cause := Cause{Kind: otherCause}
	if p.waitsForClient(j) {
		cause = p.clients[j.ID].Cause()
	}

	op := &Preempt{Job: j.ID, Generation: j.Generation, Reason: reason, Cause: p.logged(cause), Orderly: p.intactIDs[j.ID]}
	p.decisions = append(p.decisions, Decision{j.ID, reason, op})
	p.deactivate(j)
	p.saving[j.ID] = true
}

// maySuspend reports whether j may be suspended in favor of another job. A running job must first have made progress,
// or have failed to start several times. A waiting job must have held its workers for maxIdle.
func (p *planner) maySuspend(j *Job) bool {
	switch {
	case p.started[j.ID] != nil || p.saving[j.ID]:
		return false
	case j.Phase == Waiting:
		return since(p.now, cmp.Or(j.Turn.Stalled, j.HeldAt)) >= maxIdle
	}
	return p.intactIDs[j.ID] && p.mayChangeRing(j, preemptAfter) || j.Attempts > soleAccuserAttempts
}

// vacate decides to free the workers of a job that is being suspended, once none of them is still saving the
// checkpoint.
func (p *planner) vacate(j *Job) {
	saving, lost := false, false
	for _, m := range j.Members {
		w, alive := p.alive[m.Worker]
		present := alive && w.Incarnation == m.Incarnation
		saving = saving || present && (w.Vacated != j.Key || w.VacatedGeneration != j.Generation) || slices.Contains(p.draining, m.Worker)
		lost = lost || !present
	}
	switch {
	case !saving:
		p.decisions = append(p.decisions, Decision{j.ID, "its workers are free", &Vacate{Job: j.ID, Generation: j.Generation}})
	// A worker of the job has been lost. The others must not try to finish their step, because they would wait for the
	// lost worker.
	case lost && j.Orderly:
		p.decisions = append(p.decisions, Decision{j.ID, "the last step is lost", &Preempt{Job: j.ID, Generation: j.Generation}})
	}
}

// Handover returns the newest complete checkpoint if the job currently has no workers and the checkpoint exists only on
// workers' disks. Otherwise it returns nil. One of those workers should upload the checkpoint, so that the job can
// continue on any worker.
func (j *Job) Handover() *Checkpoint {
	if k := j.Floor(); k != nil && !k.durable() && !j.Phase.Ended() && len(j.Invited) == 0 && (j.Phase == Queued || len(j.Members) == 0) {
		return k
	}
	return nil
}
