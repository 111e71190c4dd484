package jobview

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// barState is the progress of a job, as JSON for the progress bar of another program.
type barState struct {
	Step     float64  `json:"step"`  // with the finished part of the current one
	Steps    int64    `json:"steps"` // 0 if not known yet
	Doing    string   `json:"doing"`
	Warnings []string `json:"warnings,omitempty"`
}

// ProgressJSON returns an observer that prints lines of {"progress": barState}: while the job runs at most as
// often as a bar is drawn, and otherwise for every update.
func ProgressJSON(r job.Reader, out io.Writer) runner.Observer {
	var point *pb.StepPoint
	var printed time.Time
	specs := runner.SpecCache{Reader: r}
	return func(j *pb.Job, points []*pb.StepPoint) {
		if n := len(points); n > 0 {
			point = points[n-1]
		}
		if running(j) && time.Since(printed) < display.BarEvery {
			return
		}
		printed = time.Now()
		s := barState{Steps: specs.TotalSteps(j), Doing: cmp.Or(j.GetReason(), jobjson.State(j.GetState())), Warnings: j.GetWarnings()}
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
		_ = display.JSONLine(out, map[string]barState{"progress": s}) // if the reader is gone, standard input ends too
	}
}
