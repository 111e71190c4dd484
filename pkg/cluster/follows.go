package cluster

import (
	"cmp"
	"slices"
	"time"
)

// maxGap is how long a job that has ended keeps its place for a successor.
const maxGap = time.Hour

// Follows says that a job continues the training of another, as after a callback has changed the script.
type Follows struct {
	// Job is a Reference in Submit, and an id in Job.
	Job string `json:"job"`
	// Epochs and Steps count the training before this job.
	Epochs int32 `json:"epochs,omitempty"`
	Steps  int64 `json:"steps,omitempty"`

	// Place is the Number of the job whose place in the queue it has, or 0. Turn is when the turn that it continues began.
	Place uint64    `json:"place,omitempty"`
	Turn  time.Time `json:"turn,omitzero"`
}

// succeed makes the new job j the successor of the one that f names, and ends the call of that one.
func (s *State) succeed(j *Job, f Follows, c Command) {
	id, _ := s.Resolve(f.Job) // without a job, change fails
	_, err := s.change(id, func(earlier *Job) error {
		if earlier.Owner != j.Owner || earlier.Name != j.Name || earlier.Followed || !earlier.Supervised && !earlier.Fed {
			return ErrInvalid
		}
		if !earlier.Phase.Ended() {
			earlier.end(c, Cancelled, "")
		}
		if earlier.Phase != Failed {
			earlier.Reason = "continued by " + j.ID
		}
		earlier.Followed, earlier.Call.Collected = true, true
		earlier.dropOptimizer()
		earlier.log(c.At, c.Node, "continued by %s", j.ID)

		j.Follows = Follows{Job: id, Epochs: max(f.Epochs, 0), Steps: max(f.Steps, 0)}
		if c.At.Sub(earlier.EndedAt) <= maxGap {
			j.Follows.Place, j.Follows.Turn = earlier.place(), earlier.lastTurn()
		}
		return nil
	})

	if err != nil {
		j.log(c.At, c.Node, "queued as a new job: the one that it continues is gone, has another successor, or is not of the same user's call")
		return
	}
	j.log(c.At, c.Node, "continues %s after step %d", id, j.Follows.Steps)
}

// place orders the jobs of a queue.
func (j *Job) place() uint64 { return cmp.Or(j.Follows.Place, j.Number) }

// lastTurn returns about when a job last got workers after waiting. Successors that did not wait share one turn, so
// that a chain of short jobs yields to other users as a long one does.
func (j *Job) lastTurn() time.Time {
	if !j.Follows.Turn.IsZero() && j.GenerationAt.Sub(j.queuedAt()) < DefaultTimeSlice {
		return j.Follows.Turn
	}
	return j.GenerationAt
}

// continuesTurn reports whether a job that has not started gets the rest of its predecessor's turn.
func (p *planner) continuesTurn(j *Job) bool {
	return j.Generation == 0 && !j.Follows.Turn.IsZero() && since(p.now, j.Follows.Turn) < p.slice
}

// inQueueOrder returns jobs, which are sorted by their numbers, with each successor at its place.
func inQueueOrder(jobs []*Job) []*Job {
	if !slices.ContainsFunc(jobs, func(j *Job) bool { return j.Follows.Place > 0 && !j.Phase.Ended() }) {
		return jobs
	}
	return slices.SortedStableFunc(slices.Values(jobs), func(a, b *Job) int { return cmp.Compare(a.place(), b.place()) })
}
