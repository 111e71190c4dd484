package runs

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Resume continues recording an interrupted local training, which a new job on a new local cluster picks up. The run
// keeps its start times, its events and the durations of its epochs.
func (s Store) Resume(id string) (*Recorder, error) {
	earlier, err := s.open(id)
	if err != nil {
		return nil, fmt.Errorf("cannot continue recording the run: %w", err)
	}
	steps, err := s.Steps(id)
	if err != nil {
		return nil, fmt.Errorf("cannot continue recording the run: %w", err)
	}
	rec, err := s.reopen(*earlier, steps, nil)
	if err == nil {
		rec.earlier = earlier
	}
	return rec, err
}

// follow copies the submission time, start time and epoch durations from the record of an earlier, interrupted job into
// the run. The job that resumes the training does not know them. Until that job reports progress of its own, the run
// also shows the earlier job's progress.
func (r *Run) follow(earlier *Run) {
	now, then := &r.Job, earlier.Job
	now.SubmittedAt = then.SubmittedAt
	if then.StartedAt != nil {
		now.StartedAt = then.StartedAt
	}
	// While the workers are still loading the checkpoint, keep showing the earlier progress.
	if now.Epoch == 0 && now.Step == 0 && len(now.History) == 0 {
		now.Epoch, now.Step, now.History = then.Epoch, then.Step, slices.Clone(then.History)
	}
	seconds := map[int32]jobjson.Number{}
	for _, e := range then.History {
		seconds[e.Epoch] = e.Seconds
	}
	for i := range now.History {
		if e := &now.History[i]; e.Seconds == 0 {
			e.Seconds = seconds[e.Epoch]
		}
	}
	if r.Result != nil && r.Result.Seconds == 0 {
		r.Result.Seconds = seconds[r.Result.Epoch]
	}
}
