package cluster

import (
	"fmt"
	"slices"
	"time"
)

// This file holds operations that the leader proposes on its own initiative; see Plan.

// Start begins the next generation of a job. A generation is a fixed set of workers that train together, each with its
// lanes (slices of the global batch).
type Start struct {
	Job string `json:"job"`
	// Generation is the sequence number of the new set of workers, normally the job's previous number plus one. It is
	// higher if the coordinators were restored from a backup, and the workers have already seen a higher number.
	Generation uint64 `json:"generation"`
	// Edition is the version of the numerics with which the members train. It is 0 if it was not recorded.
	Edition uint32   `json:"edition,omitempty"`
	Members []Member `json:"members"`
	Reason  string   `json:"reason"`
	Cause   Cause    `json:"cause,omitzero" log:"6"`
	// Suspend lists workers that are kept out of the job until SuspendUntil.
	Suspend      []string  `json:"suspend,omitempty"`
	SuspendUntil time.Time `json:"suspend_until,omitzero"`
	// Lost lists the previous members whose connection was lost. A worker that repeatedly loses its connection and
	// returns without having restarted is kept out with exponential backoff.
	Lost []string `json:"lost,omitempty"`
	// Died lists the previous members whose processes have ended without notice.
	Died []string `json:"died,omitzero" log:"7"`
	// Balance means that the previous ring was intact, and is restarted only to rebalance the work among the same
	// workers.
	Balance bool `json:"balance,omitempty"`
	// Restore means that no member has the job's training state, so the first member must fetch the durable copy of the
	// newest checkpoint.
	Restore bool `json:"restore,omitempty"`
	// Orderly means that the previous ring is intact, so its members first finish their current step.
	Orderly bool `json:"orderly,omitempty"`
	// Try begins an experiment in which the job runs without one worker, at most until SuspendUntil. Only the logs of
	// releases up to 0.6 use it; see [Trial].
	Try *Trial `json:"try,omitempty"`
	// Turn is set if the job begins a new time slice. Only its fields Due and Overdue are used.
	Turn *Turn `json:"turn,omitempty"`
	// Crashes is the job's updated record of consecutive worker crashes, which replaces Job.Crashes. It is set only if
	// one of the job's previous workers has died.
	Crashes *Crashes `json:"crashes,omitempty"`
}

func (*Start) kind() string { return "start" }

func (o *Start) apply(s *State, c Command) (string, error) {
	workers := make(map[string]bool, len(o.Members))
	for _, m := range o.Members {
		workers[m.Worker] = true
	}
	return s.change(o.Job, func(j *Job) error {
		if j.Phase.Ended() {
			return fmt.Errorf("%w: the job has already ended (%s)", ErrPhase, j.Phase)
		}
		if o.Generation <= j.Generation {
			return fmt.Errorf("%w: the leader did not assign these workers, because the job's workers had just changed. "+
				"It will reschedule the job automatically (planned generation %d, current generation %d)", ErrStale, o.Generation, j.Generation)
		}
		if err := o.check(s, j); err != nil {
			return err
		}
		s.unreserve(j.ID, workers)
		j.uninvite(workers)
		j.begin(s, c, o)
		return nil
	})
}

// check returns an error if o.Members is not a valid set of workers for j. Their number must be within the job's
// limits, each lane must have exactly one owner, and no worker may be training another job.
func (o *Start) check(s *State, j *Job) error {
	if n := len(o.Members); n < j.MinWorkers || n > j.maxMembers() {
		return fmt.Errorf("%w: the leader assigned %d workers to the job, but the job needs %d to %d workers", ErrInvalid, n, j.MinWorkers, j.maxMembers())
	}
	seen, owned := map[string]bool{}, make([]bool, j.Lanes)
	lanes := 0
	for _, m := range o.Members {
		if seen[m.Worker] || len(m.Lanes) == 0 {
			return fmt.Errorf("%w: the leader's assignment lists worker %s twice, or gives it no lanes; this is a bug in lockstep", ErrInvalid, m.Worker)
		}
		seen[m.Worker] = true
		for _, l := range m.Lanes {
			if l < 0 || l >= j.Lanes || owned[l] {
				return fmt.Errorf("%w: the leader assigned lane %d to worker %s, but that lane is outside 0 to %d or is assigned twice; this is a bug in lockstep", ErrInvalid, l, m.Worker, j.Lanes-1)
			}
			owned[l] = true
			lanes++
		}
	}
	for _, m := range o.Members {
		if other := s.memberOf(m.Worker); other != nil && other.Phase == Running && other.ID != j.ID {
			return fmt.Errorf("%w: worker %s is already training %s", ErrInvalid, m.Worker, other.ID)
		}
	}
	if lanes != j.Lanes {
		return fmt.Errorf("%w: the leader assigned only %d of the job's %d lanes to workers; this is a bug in lockstep", ErrInvalid, lanes, j.Lanes)
	}
	return nil
}

// begin applies a Start operation to the job, so that the job runs on the new set of workers.
func (j *Job) begin(s *State, c Command, o *Start) {
	// Update the job's records of crashes, suspensions and warnings before replacing j.Members, because the updates
	// compare the old workers with the new ones.
	event := j.startEvent(s, c, o)
	j.crashed(s, c, o.Crashes)
	j.recordStartFloor()
	j.recordMemberDeaths(s, c, o)
	j.suspend(c, o)
	j.try(o)
	j.track(o)
	j.dropWarnings(o.Members)
	j.HeldAt = time.Time{}
	if o.Restore {
		j.Reached = j.floorCursor()
	}
	j.Turn.Saving, j.Turn.Stalled = false, time.Time{}
	if o.Turn != nil {
		j.Turn.begin(c.At, *o.Turn)
	}
	// Switch to the new generation.
	j.enter(Running, o.Reason)
	j.Cause = o.Cause
	j.Generation, j.GenerationAt = o.Generation, c.At
	j.Members, j.Restore, j.Orderly = slices.Clone(o.Members), o.Restore, o.Orderly
	j.Timing = Timing{Steps: j.Timing.Steps}
	j.Blames, j.BrokenAt = nil, time.Time{}
	j.Attempts++
	j.Balanced++
	if !o.Balance {
		j.Balanced = 0
	}
	if j.StartedAt.IsZero() {
		j.StartedAt = c.At
	}
	j.append(event)
	if j.Edition != 0 && o.Edition != j.Edition && len(j.Checkpoints) > 0 {
		j.log(c.At, c.Node, "edition %d continues what edition %d began, so neither alone can reproduce the result; submit the job again for a reproducible one",
			o.Edition, j.Edition)
	}
	if o.Edition != j.Edition {
		j.Edition, j.EditionSince = o.Edition, o.Generation
	}
}

// suspend records which workers a Start operation keeps out of the job, and until when. It also drops the records of
// earlier suspensions that have expired.
func (j *Job) suspend(c Command, o *Start) {
	until, past := map[string]time.Time{}, map[string]Suspension{}
	for w, t := range j.Suspended {
		if c.At.Before(t) {
			until[w] = t
		}
	}
	for w, s := range j.Suspensions {
		if j.remembers(s, c.At) {
			past[w] = s
		}
	}
	for _, w := range o.Lost {
		if m := j.Member(w); m != nil {
			times := past[w].Times + 1
			past[w] = Suspension{Incarnation: m.Incarnation, Times: times, Until: c.At.Add(j.lossBackoff(times))}
			until[w] = past[w].Until
		}
	}
	for _, w := range o.Suspend {
		until[w] = o.SuspendUntil
		if m := j.Member(w); m != nil {
			past[w] = Suspension{Incarnation: m.Incarnation, Times: past[w].Times + 1, Until: o.SuspendUntil}
		}
	}
	j.Suspended, j.Suspensions = until, past
}

// Pass is the operation that records the passage of time. It adds a duration that the leader has observed to the
// cluster's elapsed-time counter.
//
// The age of an ended job is measured with this counter instead of with timestamps, because a wrong clock could
// otherwise cause the job to be deleted too early.
type Pass struct {
	Time time.Duration `json:"time"`
}

func (*Pass) kind() string { return "pass" }

func (o *Pass) apply(s *State, _ Command) (string, error) {
	if o.Time < 0 || o.Time > MaxPass {
		return "", fmt.Errorf("%w: cannot advance the cluster's clock by %s; the step must be from 0 to %s", ErrInvalid, o.Time, MaxPass)
	}
	s.passed += o.Time
	return "", nil
}

// Hold is the operation that records why a job cannot run now. A running job becomes a waiting job, whose workers keep
// its training state.
type Hold struct {
	Job string `json:"job"`
	// Generation identifies the job's set of workers at the time of this decision. If it no longer equals
	// Job.Generation, the operation is outdated and is rejected.
	Generation uint64 `json:"generation"`
	Reason     string `json:"reason"`
	Cause      Cause  `json:"cause,omitzero" log:"6"`
	// Crashes is the job's updated record of consecutive worker crashes, which replaces Job.Crashes. It is set only if
	// one of the job's workers has died.
	Crashes *Crashes `json:"crashes,omitempty"`
}

func (*Hold) kind() string { return "hold" }

func (o *Hold) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Phase.Ended() {
			return fmt.Errorf("%w: the job has already ended (%s)", ErrPhase, j.Phase)
		}
		if o.Generation != j.Generation {
			return fmt.Errorf("%w: the leader did not pause the job, because the job's workers had just changed. "+
				"It will reschedule the job automatically (expected generation %d, current generation %d)", ErrStale, o.Generation, j.Generation)
		}
		j.crashed(s, c, o.Crashes)
		if j.Phase == Running && !c.version1 {
			j.Turn.Stalled = c.At
		}
		if j.Phase == Running {
			j.Phase = Waiting
		}

		// Reset the start of the wait (HeldAt) if the job is now waiting for a different reason. Older log versions
		// have no machine-readable Cause, so for them any change of the reason's text counts.
		reworded := j.Reason != o.Reason
		if j.HeldAt.IsZero() || !o.Cause.continues(j.Cause) || reworded && !s.Writes(callsVersion) {
			j.HeldAt = c.At
		}
		j.Cause = o.Cause
		if reworded {
			j.Reason = o.Reason
			j.log(c.At, c.Node, "%s", o.Reason)
		}
		return nil
	})
}
