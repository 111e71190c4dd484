package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// How a job is suspended. That changes no bit of its model, and repeats at most one step.
//
//	         Preempt                      Vacate                         Start
//	running ---------> waiting, saving ----------> waiting, no members ---------> running
//
// While the job is saving, its members finish their step and write a checkpoint. Then they are free, and one of
// them uploads the checkpoint in the background (see Job.Handover).

// maxIdle limits the time for which a waiting job keeps its state in the memory of workers that another job needs.
const maxIdle = time.Minute

// Preempt suspends a job that has members: they save its state. If they do so already, it changes only Orderly.
type Preempt struct {
	Job string `json:"job"`
	// Generation must be the job's last.
	Generation uint64 `json:"generation"`
	Reason     string `json:"reason"`
	Cause      Cause  `json:"cause,omitzero" log:"6"`
	// Orderly means that the generation is intact: its members first finish their step.
	Orderly bool `json:"orderly,omitempty"`
}

func (*Preempt) kind() string { return "preempt" }

func (o *Preempt) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if j.Orderly = o.Orderly; j.Turn.Saving {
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

// Vacate frees the members of a suspended job, which have saved its state or are lost.
type Vacate struct {
	Job string `json:"job"`
	// Generation must be the job's last.
	Generation uint64 `json:"generation"`
}

func (*Vacate) kind() string { return "vacate" }

func (o *Vacate) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if o.Generation != j.Generation || !j.Turn.Saving {
			return fmt.Errorf("%w: generation %d is not saving its state", ErrStale, o.Generation)
		}
		j.dropWarnings(nil)
		j.Members, j.Turn.Saving, j.Reached, j.HeldAt = nil, false, j.floorCursor(), c.At
		j.log(c.At, c.Node, "its workers are free; it will continue from %s", j.Reached)
		return nil
	})
}

// suspend decides that a job saves its state and gives up all its workers.
func (p *planner) suspend(j *Job, why string) {
	reason := "suspended " + why
	cause := Cause{Kind: otherCause}
	if p.waitsForClient(j) {
		cause = p.clients[j.ID].Cause()
	}

	op := &Preempt{Job: j.ID, Generation: j.Generation, Reason: reason, Cause: p.logged(cause), Orderly: p.sound[j.ID]}
	p.decisions = append(p.decisions, Decision{j.ID, reason, op})
	p.deactivate(j)
	p.saving[j.ID] = true
}

// ripe reports whether a job may be suspended for another: it has made progress, or has waited long enough in vain.
func (p *planner) ripe(j *Job) bool {
	switch {
	case p.started[j.ID] != nil || p.saving[j.ID]:
		return false
	case j.Phase == Waiting:
		return since(p.now, cmp.Or(j.Turn.Stalled, j.HeldAt)) >= maxIdle
	}
	return p.sound[j.ID] && p.rested(j, preemptAfter) || j.Attempts > soleAccuserAttempts
}

// vacate ends the suspension of a job once no member is saving its state any more.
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
	case lost && j.Orderly: // the others would wait for it
		p.decisions = append(p.decisions, Decision{j.ID, "the last step is lost", &Preempt{Job: j.ID, Generation: j.Generation}})
	}
}

// Handover returns the checkpoint of a job without workers that only the disks of workers have, or nil. One of them
// should upload it, so that the job can continue on any.
func (j *Job) Handover() *Checkpoint {
	if k := j.Floor(); k != nil && !k.durable() && !j.Phase.Ended() && len(j.Invited) == 0 && (j.Phase == Queued || len(j.Members) == 0) {
		return k
	}
	return nil
}
