package runner

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Result is the outcome of a training job, as printed by `lockstep train --json`.
type Result struct {
	Job    string `json:"job"`
	State  string `json:"state"`
	Error  string `json:"error,omitempty"`
	Epochs int    `json:"epochs"` // number of finished epochs
	Steps  int64  `json:"steps"`  // number of steps done
	// RepeatedSteps is the number of steps that were computed again because a gradient overflowed.
	RepeatedSteps int64 `json:"repeated_steps"`
	// Split is the data on which Loss and Metrics were measured: "test", "validation" or "training".
	Split            string          `json:"split,omitempty"`
	Loss             jobjson.Number  `json:"loss"`
	Metrics          jobjson.Metrics `json:"metrics"`
	TrainLoss        jobjson.Number  `json:"train_loss"`
	TrainMetrics     jobjson.Metrics `json:"train_metrics"`
	RecordsPerSecond jobjson.Number  `json:"records_per_second"`
	// ValidationLoss is the loss on the validation set. It is nil if the job has no such set.
	ValidationLoss    *jobjson.Number `json:"validation_loss,omitempty"`
	ValidationMetrics jobjson.Metrics `json:"validation_metrics,omitempty"`
	WeightsSHA256     string          `json:"weights_sha256"`
	// BatchesSHA256 is the hex digest of all training batches. It is set only if a client streamed them to the job.
	BatchesSHA256 string `json:"batches_sha256,omitempty"`
	// Replaced is true if another client took over the job from this one. This client then only watched the job.
	Replaced bool `json:"replaced,omitempty"`
	// RefitSteps is how many of the Steps were spent retraining the model on all records, including the held-out ones.
	// All reported metrics were measured before that refit.
	RefitSteps int64 `json:"refit_steps,omitempty"`
	// NewValues is the score on new values of a column whose groups explain the target. It is nil without such a column.
	NewValues *jobjson.NewValues `json:"new_values,omitempty"`
	// HeldOut holds what was derived from the held-out data: the calibration, the decision threshold or the scores of
	// generated answers.
	HeldOut *model.HeldOut `json:"held_out,omitempty"`
	// Warnings reports that the model does not beat a baseline, or that its prediction intervals cover too few values.
	Warnings []string `json:"warnings,omitempty"`
	// Start is the evaluation of the initial weights, before training. It is nil if the job starts from scratch.
	Start *jobjson.Epoch `json:"start,omitempty"`
	// Naive holds the metrics of the naive forecast for a time series, measured on the same records as Metrics.
	Naive jobjson.Metrics `json:"naive,omitempty"`
	// Series holds a forecaster's errors for each time series. They are measured on the test set, or on the validation
	// set if there is no test set.
	Series *SeriesReport `json:"series,omitempty"`
	// Retrieval holds the ranking metrics of an embedding model or a reranker, before and after training.
	Retrieval *RetrievalReport `json:"retrieval,omitempty"`
	// Baselines holds the scores of trivial predictors for comparison. It is set only for jobs with an automatically
	// chosen model.
	Baselines   []*dataset.Baseline `json:"baselines,omitempty"`
	WallSeconds jobjson.Number      `json:"wall_seconds"`
	Workers     int                 `json:"workers"`
	// ContinuedFrom is the step from which an interrupted training was continued.
	ContinuedFrom int64 `json:"continued_from,omitempty"`
}

// NewResult returns the result of a job that has ended.
func NewResult(j *pb.Job, workers int, wall time.Duration) Result {
	r := Result{
		Job: j.GetId(), State: jobjson.State(j.GetState()), Error: j.GetError(), Epochs: runs.Epochs(j.GetHistory()), Workers: workers,
		Metrics: jobjson.Metrics{}, TrainMetrics: jobjson.Metrics{}, WeightsSHA256: j.GetWeightsSha256(), Naive: jobjson.MetricsOf(j.GetNaive()), WallSeconds: jobjson.Number(wall.Seconds()),
		Steps: int64(j.GetCursor().GetEpoch())*j.GetStepsPerEpoch() + j.GetCursor().GetStep(), RepeatedSteps: j.GetRepeatedSteps(),
	}
	if r.Epochs == 0 {
		return r
	}
	last := j.GetHistory()[len(j.GetHistory())-1]
	// The history ends with the last finished epoch. Add the steps of a refit, or of an unfinished epoch.
	r.Steps = last.GetGlobalStep()
	switch c := j.GetCursor(); {
	case last.GetRefitSteps() > 0:
		r.RefitSteps = min(max(FinishedSteps(j)-r.Steps, 0), last.GetRefitSteps())
		r.Steps += r.RefitSteps
	case c.GetEpoch() == last.GetEpoch()+1:
		r.Steps += c.GetStep()
	}
	r.Warnings = Shortfalls(j, nil)
	if start := runs.Start(j.GetHistory()); start != nil {
		r.Start = new(jobjson.EpochOf(start))
	}
	epoch := runs.Result(j)
	r.TrainLoss, r.TrainMetrics = jobjson.Number(epoch.GetTrainLoss()), jobjson.MetricsOf(epoch.GetTrainMetrics())
	// Report the test metrics if there are any, then the validation metrics, and the training metrics as a last resort.
	r.Split, r.Loss, r.Metrics = "training", r.TrainLoss, r.TrainMetrics
	if epoch.ValidationLoss != nil {
		loss := jobjson.Number(epoch.GetValidationLoss())
		r.ValidationLoss, r.ValidationMetrics = &loss, jobjson.MetricsOf(epoch.GetValidationMetrics())
		r.Split, r.Loss, r.Metrics = "validation", loss, r.ValidationMetrics
	}
	if epoch.TestLoss != nil {
		r.Split, r.Loss, r.Metrics = "test", jobjson.Number(epoch.GetTestLoss()), jobjson.MetricsOf(epoch.GetTestMetrics())
	}
	seconds, timed := 0.0, 0
	for _, e := range j.GetHistory() {
		// No duration is recorded for an epoch that was interrupted, or for the epochs before the interruption.
		if e.GetSeconds() > 0 {
			seconds, timed = seconds+e.GetSeconds(), timed+1
		}
	}
	if seconds > 0 && j.GetStepsPerEpoch() > 0 {
		epochs := float64(last.GetGlobalStep()) / float64(j.GetStepsPerEpoch())
		// Count only the fraction of the epochs whose duration was recorded. Using a fraction also corrects for very
		// long jobs, whose history omits some epochs.
		epochs *= float64(timed) / float64(r.Epochs)
		r.RecordsPerSecond = jobjson.Number(epochs * float64(j.GetRecords()) / seconds)
	}
	return r
}

// Outcome returns nil if the job succeeded. Otherwise it returns an error with the job's state and the reason.
func Outcome(j *pb.Job) error {
	switch j.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return nil
	case pb.JobState_JOB_STATE_FAILED:
		return fmt.Errorf("job %s failed: %s", j.GetId(), j.GetError())
	}
	return fmt.Errorf("job %s did not finish: %s", j.GetId(), cmp.Or(j.GetReason(), jobjson.State(j.GetState())))
}

// ClusterOutcome is like [Outcome], but adds a hint on how to inspect or resume the job. Use it for a cluster that
// keeps running after the command.
func ClusterOutcome(j *pb.Job) error {
	err := Outcome(j)
	switch {
	case err == nil:
		return nil
	case j.GetState() == pb.JobState_JOB_STATE_FAILED:
		// Indent the error, because it may come from another user's job and must not look like this program's own
		// output.
		indented := strings.ReplaceAll(err.Error(), "\n", "\n    ")
		return usererr.Hint(errors.New(indented), "`lockstep logs "+j.GetId()+"` shows more")
	}
	return usererr.Hint(err, "`lockstep resume "+j.GetId()+"` continues it")
}

// FinishedSteps returns the number of training steps that the job has completed, across all epochs.
func FinishedSteps(j *pb.Job) int64 {
	if n := RefitSteps(j); n > 0 && j.GetCursor().GetEpoch() >= j.GetEpochs() {
		return lastEpoch(j).GetGlobalStep() + n
	}
	return int64(j.GetCursor().GetEpoch())*j.GetStepsPerEpoch() + j.GetCursor().GetStep()
}

func lastEpoch(j *pb.Job) *pb.EpochResult {
	if n := len(j.GetHistory()); n > 0 {
		return j.GetHistory()[n-1]
	}
	return nil
}

// RefitSteps returns the number of steps in the job's refit, which retrains the model on all records. It returns 0 if
// the job has no refit, or until its regular epochs have ended.
func RefitSteps(j *pb.Job) int64 { return lastEpoch(j).GetRefitSteps() }
