// Package jobjson defines the JSON form of jobs, steps and nodes. Commands print it with --json, recorded runs are
// stored in it, and the web UI reads it. JSON names may be added, but never changed.
package jobjson

import (
	"encoding/json"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/transport/oldtext"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Job is the JSON form of a training job.
type Job struct {
	ID               string       `json:"id"`
	Name             string       `json:"name"`
	State            string       `json:"state"`
	Warnings         []string     `json:"warnings,omitempty"`
	Rollbacks        []int64      `json:"rollbacks,omitempty"`
	Invited          []string     `json:"invited,omitempty"`
	UnusedWorkers    string       `json:"unused_workers,omitempty"`
	Reason           string       `json:"reason,omitempty"`
	Error            string       `json:"error,omitempty"`
	Priority         int32        `json:"priority"`
	SubmittedAt      *time.Time   `json:"submitted_at,omitempty"`
	StartedAt        *time.Time   `json:"started_at,omitempty"`
	EndedAt          *time.Time   `json:"ended_at,omitempty"`
	Epoch            int32        `json:"epoch"`
	Step             int64        `json:"step"`
	Epochs           int32        `json:"epochs"`
	StepsPerEpoch    int64        `json:"steps_per_epoch"`
	Records          int64        `json:"records"`
	Parameters       int64        `json:"parameters"`
	RecordsPerSecond Number       `json:"records_per_second"`
	Lanes            int32        `json:"lanes"`
	WorkersMin       int32        `json:"workers_min"`
	WorkersMax       int32        `json:"workers_max"`
	Generation       uint64       `json:"generation"`
	Members          []Member     `json:"members"`
	History          []Epoch      `json:"history"`
	Checkpoints      []Checkpoint `json:"checkpoints"`
	WeightsSHA256    string       `json:"weights_sha256,omitempty"`
	// RepeatedSteps counts the steps of the finished epochs that were computed again because a gradient overflowed.
	RepeatedSteps int64 `json:"repeated_steps"`
	// StepFraction is the progress within the current step, from 0 to 1. It is reported only if steps take several
	// seconds.
	StepFraction Number `json:"step_fraction,omitempty"`
	// Owner is the user who submitted the job, if that user had a certificate.
	Owner string `json:"owner,omitempty"`
	// Settings lists the --set overrides that were applied to the job file.
	Settings []string `json:"settings,omitempty"`
	// Naive holds the metrics of the naive baseline forecast for a time series.
	Naive Metrics `json:"naive,omitempty"`
	// Labels lists the labels that a worker must have to train the job.
	Labels []string `json:"labels,omitempty"`
	// Archived is true if History has been cut down to the epochs that describe the final model.
	Archived bool `json:"archived,omitempty"`
	// WaitsForClient is true if the job is blocked until its client answers a callback or sends a batch.
	WaitsForClient bool `json:"waits_for_client,omitempty"`
	// Replaced is true if another client has taken the job over from the requesting client.
	Replaced bool `json:"replaced,omitempty"`
}

// Member is a worker that trains a job, with the lanes (batch slices) that it computes.
type Member struct {
	Worker  string  `json:"worker"`
	Address string  `json:"address"`
	Lanes   []int32 `json:"lanes"`
}

// Epoch holds the losses and metrics of one epoch.
type Epoch struct {
	Epoch        int32   `json:"epoch"`
	TrainLoss    Number  `json:"train_loss"`
	TrainMetrics Metrics `json:"train_metrics"`
	TestLoss     *Number `json:"test_loss,omitempty"`
	TestMetrics  Metrics `json:"test_metrics,omitempty"`
	// ValidationLoss is absent without validation data.
	ValidationLoss    *Number `json:"validation_loss,omitempty"`
	ValidationMetrics Metrics `json:"validation_metrics,omitempty"`

	Seconds    Number `json:"seconds"`
	GlobalStep int64  `json:"global_step"`
	Kept       bool   `json:"kept,omitempty"`        // whether this is the best epoch so far, in a job that restores its best epoch
	RefitSteps int64  `json:"refit_steps,omitempty"` // the number of steps of retraining on all records after the last epoch
	// Seen is true if the model that the job starts from may have been trained on the evaluated records. It is set only
	// in the evaluation of the starting weights (see Start).
	Seen bool `json:"seen,omitempty"`
	// Start is the evaluation of the job's starting weights, and has epoch number -1. It is set in the first and the
	// last epoch.
	Start *Epoch `json:"start,omitempty"`
}

// Outcome returns the name, loss and metrics of the most meaningful split that was evaluated: test, else validation,
// else training.
func (e *Epoch) Outcome() (data string, loss Number, metrics Metrics) {
	switch {
	case e.TestLoss != nil:
		return "test", *e.TestLoss, e.TestMetrics
	case e.ValidationLoss != nil:
		return "validation", *e.ValidationLoss, e.ValidationMetrics
	}
	return "training", e.TrainLoss, e.TrainMetrics
}

// Checkpoint describes a saved training state, and where it is stored.
type Checkpoint struct {
	Epoch   int32    `json:"epoch"`
	Step    int64    `json:"step"`
	SHA256  string   `json:"sha256"`
	Bytes   int64    `json:"bytes"`
	Workers []string `json:"workers"`
	Copied  bool     `json:"copied,omitempty"` // whether it has been copied to S3
	Stored  bool     `json:"stored,omitempty"` // whether it is stored on a quorum of the coordinators
}

// Point holds the measurements of one training step.
type Point struct {
	GlobalStep       int64   `json:"global_step"`
	Epoch            int32   `json:"epoch"`
	Step             int64   `json:"step"`
	Loss             Number  `json:"loss"`
	Metrics          Metrics `json:"metrics"`
	RecordsPerSecond Number  `json:"records_per_second"`
	LearningRate     Number  `json:"learning_rate"`
	// GradientNorm is 0 if it was not measured in this step.
	GradientNorm Number `json:"gradient_norm,omitempty"`
}

// Event is one line of a job's log.
type Event struct {
	At      *time.Time `json:"at"`
	Node    string     `json:"node"`
	Message string     `json:"message"`
	// Routine marks frequent events, such as checkpoints.
	Routine bool `json:"routine,omitempty"`
	// Step is set if the job lost a worker and continued. It is the last global step that the job had reported.
	Step *int64 `json:"step,omitempty"`
}

// UnmarshalJSON decodes an event. Older releases did not store the Routine flag, so it is also derived from the
// message.
func (e *Event) UnmarshalJSON(text []byte) error {
	type fields Event
	err := json.Unmarshal(text, (*fields)(e))
	e.Routine = e.Routine || oldtext.Routine(e.Message)
	return err
}

// Number is a float64 that marshals NaN and infinities as null, because JSON cannot represent them.
type Number = number.JSON

// Metrics holds the values of metrics by their names.
type Metrics map[string]Number

// MetricsOf converts metric values to their JSON form.
func MetricsOf(m map[string]float64) Metrics {
	out := Metrics{}
	for k, v := range m {
		out[k] = Number(v)
	}
	return out
}

// TimeOf converts a protobuf timestamp to a time. It returns nil for a nil timestamp.
func TimeOf(t *timestamppb.Timestamp) *time.Time {
	if t == nil {
		return nil
	}
	at := t.AsTime()
	return &at
}

// JobOf converts a job to its JSON form.
func JobOf(j *pb.Job) Job {
	v := Job{
		ID: j.GetId(), Name: j.GetName(), State: State(j.GetState()), Reason: j.GetReason(), Error: j.GetError(),
		Warnings: j.GetWarnings(), Rollbacks: j.GetRollbacks(), Invited: j.GetInvited(), UnusedWorkers: j.GetUnusedWorkers(),
		Priority: j.GetPriority(), SubmittedAt: TimeOf(j.GetSubmittedAt()), StartedAt: TimeOf(j.GetStartedAt()),
		EndedAt: TimeOf(j.GetEndedAt()), Epoch: j.GetCursor().GetEpoch(), Step: j.GetCursor().GetStep(), Epochs: j.GetEpochs(),
		StepsPerEpoch: j.GetStepsPerEpoch(), Records: j.GetRecords(), Parameters: j.GetParameters(),
		RecordsPerSecond: Number(j.GetRecordsPerSecond()), Lanes: j.GetLanes(), WorkersMin: j.GetWorkersMin(),
		WorkersMax: j.GetWorkersMax(), Generation: j.GetGeneration(), WeightsSHA256: j.GetWeightsSha256(), Owner: j.GetOwner(), Settings: j.GetSettings(), Naive: MetricsOf(j.GetNaive()),
		Labels: j.GetLabels(), Archived: j.GetArchived(), WaitsForClient: ClientWait(j) != nil, Replaced: j.GetReplaced(),
		RepeatedSteps: j.GetRepeatedSteps(), StepFraction: Number(j.GetStepFraction()), Members: []Member{}, History: []Epoch{}, Checkpoints: []Checkpoint{},
	}
	// The cursor of a job that has stopped early is at the planned end, so count the epochs that it has trained.
	if n := len(j.GetHistory()); n > 0 && j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		v.Epoch = j.History[n-1].GetEpoch() + 1
	}
	for _, m := range AtWork(j) {
		v.Members = append(v.Members, Member{m.GetWorkerId(), m.GetAddress(), m.GetLanes()})
	}
	for _, e := range j.GetHistory() {
		v.History = append(v.History, EpochOf(e))
	}
	for _, c := range j.GetCheckpoints() {
		v.Checkpoints = append(v.Checkpoints, Checkpoint{c.GetCursor().GetEpoch(), c.GetCursor().GetStep(), c.GetSha256(), c.GetBytes(), c.GetWorkerIds(), c.GetCopied(), c.GetStored()})
	}
	return v
}

// EpochOf converts the results of an epoch to their JSON form.
func EpochOf(e *pb.EpochResult) Epoch {
	v := Epoch{
		Epoch: e.GetEpoch(), TrainLoss: Number(e.GetTrainLoss()), TrainMetrics: MetricsOf(e.GetTrainMetrics()),
		Seconds: Number(e.GetSeconds()), GlobalStep: e.GetGlobalStep(), Kept: e.GetKept(), Seen: e.GetSeen(), RefitSteps: e.GetRefitSteps(),
	}
	if e.TestLoss != nil {
		loss := Number(e.GetTestLoss())
		v.TestLoss, v.TestMetrics = &loss, MetricsOf(e.GetTestMetrics())
	}
	if e.Start != nil {
		v.Start = new(EpochOf(e.Start))
	}
	if e.ValidationLoss != nil {
		loss := Number(e.GetValidationLoss())
		v.ValidationLoss, v.ValidationMetrics = &loss, MetricsOf(e.GetValidationMetrics())
	}
	return v
}

// PointOf converts the measurements of a step to their JSON form.
func PointOf(p *pb.StepPoint) Point {
	return Point{
		p.GetGlobalStep(), p.GetCursor().GetEpoch(), p.GetCursor().GetStep(), Number(p.GetLoss()), MetricsOf(p.GetMetrics()),
		Number(p.GetRecordsPerSecond()), Number(p.GetLearningRate()), Number(p.GetGradientNorm()),
	}
}

// EventOf converts a log event to its JSON form.
func EventOf(e *pb.Event) Event {
	return Event{At: TimeOf(e.GetAt()), Node: e.GetNode(), Message: e.GetMessage(), Routine: e.GetRoutine() || oldtext.Routine(e.GetMessage()), Step: e.Step}
}

// Proto converts the measurements of a step back to a protobuf message.
func (p Point) Proto() *pb.StepPoint {
	metrics := make(map[string]float64, len(p.Metrics))
	for name, v := range p.Metrics {
		metrics[name] = float64(v)
	}
	return &pb.StepPoint{GlobalStep: p.GlobalStep, Cursor: &pb.Cursor{Epoch: p.Epoch, Step: p.Step}, Loss: float64(p.Loss),
		Metrics: metrics, RecordsPerSecond: float64(p.RecordsPerSecond), LearningRate: float64(p.LearningRate), GradientNorm: float64(p.GradientNorm)}
}

// State returns the lower-case name of a job state, such as "running".
func State(s pb.JobState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "JOB_STATE_"))
}

// ClientWait returns the details of a job's wait for its client, which must answer a callback or send batches. It
// returns nil if the job is not waiting for its client.
func ClientWait(j *pb.Job) *pb.Wait {
	if j.GetWait().GetKind() == pb.Wait_KIND_MEMORY {
		return nil
	}
	return j.GetWait()
}

// AtWork returns the workers that a job currently occupies. A job occupies workers while it is running, and while it
// waits for its client without being suspended.
func AtWork(j *pb.Job) []*pb.Member {
	if w := ClientWait(j); j.GetState() != pb.JobState_JOB_STATE_RUNNING && (w == nil || w.Suspended) {
		return nil
	}
	return j.GetMembers()
}
