package cluster

import (
	"cmp"
	"slices"
	"time"
)

// maxGap is the longest pause between the end of a job and the submission of a job that continues its training, for
// which the new job still inherits the old job's place in the queue.
const maxGap = time.Hour

// Follows links a job to the earlier job whose training it continues. One job continues another when, for example, a
// callback in the user's program changes the training script.
type Follows struct {
	// Job identifies the earlier job. It is a [Reference] in a Submit operation, and a plain id once it is stored in a
	// Job.
	Job string `json:"job"`
	// Epochs and Steps count the epochs and steps that the model had been trained for before this job began.
	Epochs int32 `json:"epochs,omitempty"`
	Steps  int64 `json:"steps,omitempty"`

	// Place is the sequence number of the job whose place in the queue this job inherits, or 0 if it inherits none.
	// Turn is the time at which the earlier job's time slice began. This job continues the same time slice.
	Place uint64    `json:"place,omitempty"`
	Turn  time.Time `json:"turn,omitzero"`
}

// linkSuccessor records that the new job j continues the training of the earlier job that f refers to. The earlier job
// is cancelled if it has not ended yet, and no longer waits for a client to collect its result. If the earlier job
// cannot be continued, for example because it has another owner, j stays an ordinary new job.
func (s *State) linkSuccessor(j *Job, f Follows, c Command) {
	id, _ := s.Resolve(f.Job) // Ignore the error: if the job is unknown, change fails below.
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

// place returns the key that orders jobs in the queue. Normally it is the job's sequence number. A job that continues
// the training of an earlier job may inherit that job's key instead.
func (j *Job) place() uint64 { return cmp.Or(j.Follows.Place, j.Number) }

// lastTurn returns the approximate time at which the job last got workers after waiting for them. If the job continues
// an earlier job and did not have to wait, it returns the start of the earlier job's time slice. A chain of short jobs
// therefore yields to other users just as one long job does.
func (j *Job) lastTurn() time.Time {
	if !j.Follows.Turn.IsZero() && j.GenerationAt.Sub(j.queuedAt()) < DefaultTimeSlice {
		return j.Follows.Turn
	}
	return j.GenerationAt
}

// continuesTurn reports whether j may use the rest of the time slice of an earlier job whose training it continues.
// This is possible only before j has started.
func (p *planner) continuesTurn(j *Job) bool {
	return j.Generation == 0 && !j.Follows.Turn.IsZero() && since(p.now, j.Follows.Turn) < p.slice
}

// inQueueOrder takes jobs sorted by number, and moves each job that continues another to the queue position that it has
// inherited.
func inQueueOrder(jobs []*Job) []*Job {
	if !slices.ContainsFunc(jobs, func(j *Job) bool { return j.Follows.Place > 0 && !j.Phase.Ended() }) {
		return jobs
	}
	return slices.SortedStableFunc(slices.Values(jobs), func(a, b *Job) int { return cmp.Compare(a.place(), b.place()) })
}
