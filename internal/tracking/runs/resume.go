package runs

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
)

// Resume goes on with the run of a local training that was interrupted, and that a new job on a new
// cluster continues. The run keeps its times, its events and the durations of its epochs.
func (s Store) Resume(id string) (*Recorder, error) {
	earlier, err := s.open(id)
	if err != nil {
		return nil, fmt.Errorf("keep runs: %w", err)
	}
	steps, err := s.Steps(id)
	if err != nil {
		return nil, fmt.Errorf("keep runs: %w", err)
	}
	rec, err := s.reopen(*earlier, steps, nil)
	if err == nil {
		rec.earlier = earlier
	}
	return rec, err
}

// follow adds to r what an earlier job of the same run has recorded, and the present one does not know.
func (r *Run) follow(earlier *Run) {
	now, then := &r.Job, earlier.Job
	now.SubmittedAt = then.SubmittedAt
	if then.StartedAt != nil {
		now.StartedAt = then.StartedAt
	}
	if now.Epoch == 0 && now.Step == 0 && len(now.History) == 0 { // the workers are reading the checkpoint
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
