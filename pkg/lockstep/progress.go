package lockstep

import (
	"maps"
	"math"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Progress holds the loss and metrics of a running job, either for one step or for one epoch on one split of the data.
// Every epoch is reported. Steps may be skipped if they are very short, or if a worker is lost.
type Progress struct {
	Job         string // Job is the job's ID, which distinguishes the jobs of a cross-validation or a search.
	Epoch       int    // Epoch counts from 1.
	Step, Steps int64  // Step is the number of steps done, and Steps is the planned total.
	Split       string // Split is "training", "validation" or "test" for an epoch, and empty for a single step.
	Loss        float64
	Metrics     map[string]float64
}

// reporter turns the updates of jobs into calls of Options.Progress.
type reporter struct {
	report func(Progress)

	mu     sync.Mutex // mu guards the fields below and serializes the calls to report.
	specs  runner.SpecCache
	epochs map[string]int // epochs maps each job's ID to the number of epochs already reported.
}

func newObserver(r job.Reader, report func(Progress)) runner.Observer {
	if report == nil {
		return nil
	}
	return (&reporter{specs: runner.SpecCache{Reader: r}, report: report, epochs: map[string]int{}}).update
}

// update reports a job's new steps and epochs in chronological order.
func (r *reporter) update(j *pb.Job, points []*pb.StepPoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id, steps := j.GetId(), r.specs.TotalSteps(j)
	stepsUpTo := func(last int64) {
		for ; len(points) > 0 && points[0].GetGlobalStep() <= last; points = points[1:] {
			p := points[0]
			epoch := int((p.GetGlobalStep()-1)/max(j.GetStepsPerEpoch(), 1)) + 1
			// The steps of a refit (the final retraining on all records) count as part of the last epoch.
			if runner.RefitSteps(j) > 0 {
				epoch = min(epoch, runs.Epochs(j.GetHistory()))
			}
			r.report(Progress{id, epoch, p.GetGlobalStep(), steps, "", p.GetLoss(), maps.Clone(p.GetMetrics())})
		}
	}
	for _, e := range runs.Since(j.GetHistory(), r.epochs[id]) {
		stepsUpTo(e.GetGlobalStep())
		r.epochs[id] = int(e.GetEpoch()) + 1
		split := func(name string, loss *float64, metrics map[string]float64) {
			if loss != nil {
				r.report(Progress{id, r.epochs[id], e.GetGlobalStep(), steps, name, *loss, maps.Clone(metrics)})
			}
		}
		split("training", new(e.GetTrainLoss()), e.GetTrainMetrics())
		split("validation", e.ValidationLoss, e.GetValidationMetrics())
		split("test", e.TestLoss, e.GetTestMetrics())
	}
	stepsUpTo(math.MaxInt64)
}
