package lockstep

import (
	"maps"
	"math"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Progress is a measurement of a running job: of one step, or of an epoch on one split of the data.
// Every epoch is reported. Steps may be skipped if they are very short, or if a worker is lost.
type Progress struct {
	Job         string // id; cross-validations and searches have several jobs
	Epoch       int    // from 1
	Step, Steps int64  // steps done, and planned
	Split       string // "" for a step; "training", "validation" or "test" for an epoch
	Loss        float64
	Metrics     map[string]float64
}

// reporter turns the updates of jobs into calls of Options.Progress.
type reporter struct {
	report func(Progress)

	mu     sync.Mutex // guards what follows, and serializes report
	specs  runner.SpecCache
	epochs map[string]int // by job: the number that were reported
}

func newObserver(r job.Reader, report func(Progress)) runner.Observer {
	if report == nil {
		return nil
	}
	return (&reporter{specs: runner.SpecCache{Reader: r}, report: report, epochs: map[string]int{}}).update
}

// update reports the new steps and epochs of a job, in their order.
func (r *reporter) update(j *pb.Job, points []*pb.StepPoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id, steps := j.GetId(), r.specs.TotalSteps(j)
	stepsUpTo := func(last int64) {
		for ; len(points) > 0 && points[0].GetGlobalStep() <= last; points = points[1:] {
			p := points[0]
			epoch := int((p.GetGlobalStep()-1)/max(j.GetStepsPerEpoch(), 1)) + 1
			if runner.RefitSteps(j) > 0 { // the refit belongs to the last epoch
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
