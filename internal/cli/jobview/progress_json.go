package jobview

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ProgressEvents returns an observer that sends a job's progress to the parent process. While the job is running,
// events are limited to the rate at which a progress bar is redrawn. In any other state, every update is sent.
func ProgressEvents(r job.Reader, parent *pipe.Pipe, withLosses bool) runner.Observer {
	var point *pb.StepPoint
	var printed time.Time
	var losses lossLog
	specs := runner.SpecCache{Reader: r}
	return func(j *pb.Job, points []*pb.StepPoint) {
		if n := len(points); n > 0 {
			point = points[n-1]
		}
		if withLosses {
			losses.update(j.GetHistory(), points)
		}
		if running(j) && time.Since(printed) < display.BarEvery {
			return
		}
		printed = time.Now()
		s := pipe.Progress{Steps: specs.TotalSteps(j), Doing: cmp.Or(j.GetReason(), jobjson.State(j.GetState())), Warnings: j.GetWarnings()}
		s.Step = max(float64(point.GetGlobalStep()), float64(runner.FinishedSteps(j))+j.GetStepFraction())
		// The last epoch may end early. The job's position then jumps to the end of that epoch, beyond the total number
		// of steps, so clamp it.
		if s.Steps > 0 {
			s.Step = min(s.Step, float64(s.Steps))
		}
		succeeded := j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
		if point != nil && (running(j) || succeeded) {
			s.Epoch = min(point.GetCursor().GetEpoch()+1, j.GetEpochs())
			s.Training = "loss " + display.Number(point.GetLoss())
		}
		switch {
		// Report the actual number of steps, because the job may have stopped early.
		case succeeded:
			s.Steps = runner.NewResult(j, 0, 0).Steps
			s.Step = float64(s.Steps)
		case running(j) && point != nil:
			if limit := j.GetFeedLimit(); limit != "" {
				s.Training += ", " + limit
			}
			s.Doing = fmt.Sprintf("epoch %d/%d, %s", s.Epoch, j.GetEpochs(), s.Training)
		}

		s.Losses, losses.unsent = losses.unsent, nil
		_ = parent.Send(pipe.Event{Progress: &s})
	}
}

// lossLog collects a job's training losses in step order until they are sent to the parent process.
type lossLog struct {
	last   int64
	unsent []pipe.Loss
}

// update adds the losses of newly measured steps. Epochs that ended before those steps, for example in an earlier run
// of the command, have no per-step losses. For each such epoch, update adds the mean loss instead.
func (l *lossLog) update(history []*pb.EpochResult, points []*pb.StepPoint) {
	for _, e := range history {
		if len(points) == 0 || e.GlobalStep < points[0].GlobalStep {
			l.add(e.GlobalStep, e.TrainLoss)
		}
	}
	for _, p := range points {
		l.add(p.GlobalStep, p.Loss)
	}
}

func (l *lossLog) add(step int64, loss float64) {
	if step > l.last {
		l.last, l.unsent = step, append(l.unsent, pipe.Loss{Step: step, Loss: jobjson.Number(loss)})
	}
}
