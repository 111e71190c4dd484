package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The operations that the leader decides on (see Plan).

// Start begins the next generation of a job.
type Start struct {
	Job string `json:"job"`
	// Generation is the job's last plus one, or more if workers already know a later one
	// because the coordinators were restored from a backup.
	Generation uint64 `json:"generation"`
	// Edition is the edition in which the members train; 0 if it was not recorded.
	Edition uint32   `json:"edition,omitempty"`
	Members []Member `json:"members"`
	Reason  string   `json:"reason"`
	Cause   Cause    `json:"cause,omitzero" log:"6"`
	// Suspend lists workers to keep out until SuspendUntil.
	Suspend      []string  `json:"suspend,omitempty"`
	SuspendUntil time.Time `json:"suspend_until,omitzero"`
	// Lost lists members of the last generation whose connection was lost. One that returns
	// without a restart, again and again, stays out for ever longer pauses.
	Lost []string `json:"lost,omitempty"`
	// Died lists members of the last generation whose processes have ended without notice.
	Died []string `json:"died,omitzero" log:"7"`
	// Balance means that the last generation was intact, but its lanes had to be rebalanced.
	Balance bool `json:"balance,omitempty"`
	// Restore means that no member has a state, so that the first must fetch the copy of the
	// newest checkpoint.
	Restore bool `json:"restore,omitempty"`
	// Orderly means that the last generation is intact: its members first finish their step.
	Orderly bool `json:"orderly,omitempty"`
	// Try begins a trial without a worker, which stays out at most until SuspendUntil.
	Try *Trial `json:"try,omitempty"`
	// Turn begins a turn, with its Due and Overdue.
	Turn *Turn `json:"turn,omitempty"`
	// Crashes, unless it is nil, replaces Job.Crashes: a member of the last generation has died.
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
			return fmt.Errorf("%w: it is over (%s)", ErrPhase, j.Phase)
		}
		if o.Generation <= j.Generation {
			return fmt.Errorf("%w: start of generation %d after %d", ErrStale, o.Generation, j.Generation)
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

// check returns an error if the members cannot form a generation of j.
func (o *Start) check(s *State, j *Job) error {
	if n := len(o.Members); n < j.MinWorkers || n > j.maxMembers() {
		return fmt.Errorf("%w: %d members, the job takes %d to %d", ErrInvalid, n, j.MinWorkers, j.maxMembers())
	}
	seen, owned := map[string]bool{}, make([]bool, j.Lanes)
	lanes := 0
	for _, m := range o.Members {
		if seen[m.Worker] || len(m.Lanes) == 0 {
			return fmt.Errorf("%w: member %s is listed twice or has no lanes", ErrInvalid, m.Worker)
		}
		seen[m.Worker] = true
		for _, l := range m.Lanes {
			if l < 0 || l >= j.Lanes || owned[l] {
				return fmt.Errorf("%w: lane %d of member %s is outside 0 to %d or has two owners", ErrInvalid, l, m.Worker, j.Lanes-1)
			}
			owned[l] = true
			lanes++
		}
	}
	for _, m := range o.Members {
		if other := s.memberOf(m.Worker); other != nil && other.Phase == Running && other.ID != j.ID {
			return fmt.Errorf("%w: worker %s works on %s", ErrInvalid, m.Worker, other.ID)
		}
	}
	if lanes != j.Lanes {
		return fmt.Errorf("%w: only %d of %d lanes have an owner", ErrInvalid, lanes, j.Lanes)
	}
	return nil
}

// begin makes o the current generation of the job.
func (j *Job) begin(s *State, c Command, o *Start) {
	j.crashed(c, o.Crashes)
	j.recordStartFloor()
	j.recordMemberDeaths(s, c, o)
	j.suspend(c, o)
	j.try(o)
	j.track(o)
	j.dropWarnings(o.Members)
	if j.HeldAt = (time.Time{}); o.Restore {
		j.Reached = j.floorCursor()
	}
	if j.Turn.Saving, j.Turn.Stalled = false, (time.Time{}); o.Turn != nil {
		j.Turn.begin(c.At, *o.Turn)
	}
	j.enter(Running, o.Reason)
	j.Cause = o.Cause
	j.Generation, j.GenerationAt = o.Generation, c.At
	j.Members, j.Restore, j.Orderly = slices.Clone(o.Members), o.Restore, o.Orderly
	j.Timing = Timing{Steps: j.Timing.Steps}
	j.Blames, j.BrokenAt = nil, time.Time{}
	j.Attempts++
	if j.Balanced++; !o.Balance {
		j.Balanced = 0
	}
	if j.StartedAt.IsZero() {
		j.StartedAt = c.At
	}
	names := make([]string, len(o.Members))
	for i, m := range o.Members {
		names[i] = m.Worker
	}
	j.log(c.At, c.Node, "generation %d: %s: %s", o.Generation, strings.Join(names, " "), o.Reason)
	if j.Edition != 0 && o.Edition != j.Edition && len(j.Checkpoints) > 0 {
		j.log(c.At, c.Node, "edition %d continues what edition %d began, so neither alone can reproduce the result; submit the job again for a reproducible one",
			o.Edition, j.Edition)
	}
	if o.Edition != j.Edition {
		j.Edition, j.EditionSince = o.Edition, o.Generation
	}
}

// suspend keeps the workers that o names out of the job for a while, and forgets suspensions
// that are over.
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

// Pass counts time that a leader saw pass. The age of an ended job is the sum since its end: clocks may
// be wrong, and a job that is deleted too early is lost.
type Pass struct {
	Time time.Duration `json:"time"`
}

func (*Pass) kind() string { return "pass" }

func (o *Pass) apply(s *State, _ Command) (string, error) {
	if o.Time < 0 || o.Time > MaxPass {
		return "", fmt.Errorf("%w: %s passed", ErrInvalid, o.Time)
	}
	s.passed += o.Time
	return "", nil
}

// Hold records why a job does not run now. A running job becomes a waiting one,
// whose members keep their state.
type Hold struct {
	Job string `json:"job"`
	// Generation must be the job's last.
	Generation uint64 `json:"generation"`
	Reason     string `json:"reason"`
	Cause      Cause  `json:"cause,omitzero" log:"6"`
	// Crashes, unless it is nil, replaces Job.Crashes: a member of the last generation has died.
	Crashes *Crashes `json:"crashes,omitempty"`
}

func (*Hold) kind() string { return "hold" }

func (o *Hold) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Phase.Ended() {
			return fmt.Errorf("%w: it is over (%s)", ErrPhase, j.Phase)
		}
		if o.Generation != j.Generation {
			return fmt.Errorf("%w: hold of generation %d, the job is at %d", ErrStale, o.Generation, j.Generation)
		}
		j.crashed(c, o.Crashes)
		if j.Phase == Running && !c.version1 {
			j.Turn.Stalled = c.At
		}
		if j.Phase == Running {
			j.Phase = Waiting
		}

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
