package runs

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// minDone is the progress, in steps, that must be observed before the remaining time is estimated.
const minDone = 0.05

// ETA estimates the remaining time of a job from its speed since the start of a measurement. The terminal and the web
// UI both use it. The zero value has observed nothing.
type ETA struct {
	// The measurement started at this time, step and generation.
	at         time.Time
	step       float64
	generation uint64
}

// Observe notes that a job has finished a number of steps. The job's first warmUp steps may be much slower than the
// rest.
//
// The measurement restarts when those steps are over, when the job returns to an earlier step, and with each new
// generation of workers. It therefore never includes the time during which a job was cancelled or queued.
func (e *ETA) Observe(now time.Time, generation uint64, step, warmUp float64) {
	warmedUp := warmUp > 0 && e.step <= warmUp && step > warmUp
	if e.at.IsZero() || generation != e.generation || step < e.step || warmedUp {
		*e = ETA{now, step, generation}
	}
}

// Left returns the time that the job needs to get from step to end. It returns false if too little progress has been
// observed.
func (e *ETA) Left(now time.Time, step, end float64) (time.Duration, bool) {
	done := step - e.step
	if e.at.IsZero() || done < minDone || end <= step {
		return 0, false
	}
	return time.Duration(float64(now.Sub(e.at)) / done * (end - step)), true
}

// estimate updates the run's SecondsLeft with a new state of its job. While a new measurement is too short, the last
// estimate stays.
func (r *Run) estimate(eta *ETA, now time.Time, j *pb.Job) {
	if j.GetState() != pb.JobState_JOB_STATE_RUNNING {
		*eta, r.SecondsLeft = ETA{}, 0
		return
	}
	if j.GetRecordsPerSecond() == 0 && j.GetStepFraction() == 0 {
		return // The workers are still loading their data or a checkpoint.
	}

	perEpoch := float64(j.GetStepsPerEpoch())
	step := float64(float64(j.GetCursor().GetEpoch())*perEpoch) + float64(j.GetCursor().GetStep()) + j.GetStepFraction()
	end := float64(j.GetEpochs()) * perEpoch
	if n := len(j.History); n > 0 && j.History[n-1].RefitSteps > 0 {
		end = float64(j.History[n-1].GlobalStep + j.History[n-1].RefitSteps)
	}

	eta.Observe(now, j.GetGeneration(), step, perEpoch) // The first epoch fills caches.
	if left, ok := eta.Left(now, step, end); ok {
		r.SecondsLeft = jobjson.Number(left.Seconds())
	}
}
