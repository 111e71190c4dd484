package jobview

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ProgressEvents returns an observer that sends the progress to a parent program: while the job runs at most as
// often as a bar is drawn, and otherwise for every update.
func ProgressEvents(r job.Reader, parent *pipe.Pipe) runner.Observer {
	var point *pb.StepPoint
	var printed time.Time
	var logged int64 // the last step of the epochs that were sent
	specs := runner.SpecCache{Reader: r}
	return func(j *pb.Job, points []*pb.StepPoint) {
		if n := len(points); n > 0 {
			point = points[n-1]
		}
		if running(j) && time.Since(printed) < display.BarEvery {
			return
		}
		printed = time.Now()
		s := pipe.Progress{Steps: specs.TotalSteps(j), Doing: cmp.Or(j.GetReason(), jobjson.State(j.GetState())), Warnings: j.GetWarnings()}
		s.Step = max(float64(point.GetGlobalStep()), float64(runner.FinishedSteps(j))+j.GetStepFraction())
		if s.Steps > 0 { // the cursor passes the end of a last epoch that is cut short
			s.Step = min(s.Step, float64(s.Steps))
		}
		switch {
		case j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED: // it may have stopped early
			s.Steps = runner.NewResult(j, 0, 0).Steps
			s.Step = float64(s.Steps)
		case running(j) && point != nil:
			s.Doing = fmt.Sprintf("epoch %d/%d, loss %s", min(point.GetCursor().GetEpoch()+1, j.GetEpochs()), j.GetEpochs(), display.Number(point.GetLoss()))
			if limit := j.GetFeedLimit(); limit != "" {
				s.Doing += ", " + limit
			}
		}

		for _, e := range j.GetHistory() {
			if e.GetGlobalStep() > logged {
				s.Epochs = append(s.Epochs, jobjson.EpochOf(e))
				logged = e.GetGlobalStep()
			}
		}
		_ = parent.Send(pipe.Event{Progress: &s})
	}
}
