package runner

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Result is the output of train --json.
type Result struct {
	Job              string          `json:"job"`
	State            string          `json:"state"`
	Error            string          `json:"error,omitempty"`
	Epochs           int             `json:"epochs"`          // number of finished epochs
	Steps            int64           `json:"steps"`           // number of steps done
	RepeatedSteps    int64           `json:"repeated_steps"`  // computed again because a gradient overflowed
	Split            string          `json:"split,omitempty"` // of Loss and Metrics: test, validation or training
	Loss             jobjson.Number  `json:"loss"`
	Metrics          jobjson.Metrics `json:"metrics"`
	TrainLoss        jobjson.Number  `json:"train_loss"`
	TrainMetrics     jobjson.Metrics `json:"train_metrics"`
	RecordsPerSecond jobjson.Number  `json:"records_per_second"`
	// ValidationLoss is absent without validation data.
	ValidationLoss    *jobjson.Number `json:"validation_loss,omitempty"`
	ValidationMetrics jobjson.Metrics `json:"validation_metrics,omitempty"`
	WeightsSHA256     string          `json:"weights_sha256"`
	// BatchesSHA256 is as in model.Provenance.
	BatchesSHA256 string `json:"batches_sha256,omitempty"`
	// Replaced says that another client took the job over, and this one only watched.
	Replaced bool `json:"replaced,omitempty"`
	// RefitSteps are those of Steps in which the model was trained anew on all records. All results are from before them.
	RefitSteps int64 `json:"refit_steps,omitempty"`
	// HeldOut has the calibration, the threshold or the scores of the answers.
	HeldOut *model.HeldOut `json:"held_out,omitempty"`
	// Warnings say that the model misses its baseline or its coverage.
	Warnings []string `json:"warnings,omitempty"`
	// Start is the evaluation of the start weights, if the job has any.
	Start *jobjson.Epoch `json:"start,omitempty"`
	// Naive holds the metrics of the naive forecast for a series, on the same records as Metrics.
	Naive jobjson.Metrics `json:"naive,omitempty"`
	// Series holds the errors of a forecaster by series, on the test or else the validation records.
	Series *SeriesReport `json:"series,omitempty"`
	// Retrieval holds the metrics of a model of embeddings or a reranker, before and after training.
	Retrieval *RetrievalReport `json:"retrieval,omitempty"`
	// Baselines are the results of trivial predictions, for an automatic job.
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
		if e.GetSeconds() > 0 { // an epoch that was interrupted, or came before that, has no duration
			seconds, timed = seconds+e.GetSeconds(), timed+1
		}
	}
	if seconds > 0 && j.GetStepsPerEpoch() > 0 {
		epochs := float64(last.GetGlobalStep()) / float64(j.GetStepsPerEpoch())
		epochs *= float64(timed) / float64(r.Epochs) // also, the history of a very long job lacks epochs
		r.RecordsPerSecond = jobjson.Number(epochs * float64(j.GetRecords()) / seconds)
	}
	return r
}

// Outcome returns nil if the job succeeded, otherwise an error that says why not.
func Outcome(j *pb.Job) error {
	switch j.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return nil
	case pb.JobState_JOB_STATE_FAILED:
		return fmt.Errorf("job %s failed: %s", j.GetId(), j.GetError())
	}
	return fmt.Errorf("job %s is %s: %s", j.GetId(), jobjson.State(j.GetState()), j.GetReason())
}

// ClusterOutcome is Outcome with what to do next, for a job on a cluster that goes on running.
func ClusterOutcome(j *pb.Job) error {
	err := Outcome(j)
	switch {
	case err == nil:
		return nil
	case j.GetState() == pb.JobState_JOB_STATE_FAILED:
		indented := strings.ReplaceAll(err.Error(), "\n", "\n    ") // the job may be another user's
		return usererr.Hint(errors.New(indented), "`lockstep logs "+j.GetId()+"` shows more")
	}
	return usererr.Hint(err, "`lockstep resume "+j.GetId()+"` continues it")
}

// FinishedSteps returns the number of steps before the job's cursor.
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

// RefitSteps returns the length of a job's refit once its epochs have ended; otherwise 0.
func RefitSteps(j *pb.Job) int64 { return lastEpoch(j).GetRefitSteps() }
