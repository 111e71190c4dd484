// Package jobjson has the JSON form of jobs, steps and nodes, which commands print with --json,
// runs are kept in, and the web UI reads. Names may be added, never changed.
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

// Job holds one training job.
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
	// StepFraction says how much of the current step is computed, from 0 to 1, if steps take seconds.
	StepFraction Number `json:"step_fraction,omitempty"`
	// Owner is the user who submitted it, if they had a certificate.
	Owner string `json:"owner,omitempty"`
	// Settings are the fields of the job file that --set replaced.
	Settings []string `json:"settings,omitempty"`
	// Naive has the metrics of the naive forecast of a series.
	Naive Metrics `json:"naive,omitempty"`
	// Labels lists those that its workers must have.
	Labels []string `json:"labels,omitempty"`
	// Archived means that History has only the epochs that describe the model.
	Archived bool `json:"archived,omitempty"`
	// WaitsForClient means that it cannot go on without a callback or a batch.
	WaitsForClient bool `json:"waits_for_client,omitempty"`
	// Replaced means that another client has taken it over from this one.
	Replaced bool `json:"replaced,omitempty"`
}

// Member holds a worker that trains a job, with its lanes.
type Member struct {
	Worker  string  `json:"worker"`
	Address string  `json:"address"`
	Lanes   []int32 `json:"lanes"`
}

// Epoch holds what one epoch measured.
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
	Kept       bool   `json:"kept,omitempty"`        // the best so far, of a job that restores the best
	RefitSteps int64  `json:"refit_steps,omitempty"` // that follow the last epoch, on all records
	Seen       bool   `json:"seen,omitempty"`        // a start that may have been trained on the evaluated records
	// Start is the evaluation of the job's start weights, with epoch -1. The first and the last epoch have it.
	Start *Epoch `json:"start,omitempty"`
}

// Outcome returns the loss and metrics on the test data or, if there is none, on the validation
// or training data, and which it is.
func (e *Epoch) Outcome() (data string, loss Number, metrics Metrics) {
	switch {
	case e.TestLoss != nil:
		return "test", *e.TestLoss, e.TestMetrics
	case e.ValidationLoss != nil:
		return "validation", *e.ValidationLoss, e.ValidationMetrics
	}
	return "training", e.TrainLoss, e.TrainMetrics
}

// Checkpoint holds a saved state.
type Checkpoint struct {
	Epoch   int32    `json:"epoch"`
	Step    int64    `json:"step"`
	SHA256  string   `json:"sha256"`
	Bytes   int64    `json:"bytes"`
	Workers []string `json:"workers"`
	Copied  bool     `json:"copied,omitempty"` // to S3
	Stored  bool     `json:"stored,omitempty"` // on a quorum of the coordinators
}

// Point holds what one step measured.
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

// Event holds a line of a job's log.
type Event struct {
	At      *time.Time `json:"at"`
	Node    string     `json:"node"`
	Message string     `json:"message"`
	// Routine marks frequent events, such as checkpoints.
	Routine bool `json:"routine,omitempty"`
}

// UnmarshalJSON also marks the routine events of runs that older releases have stored.
func (e *Event) UnmarshalJSON(text []byte) error {
	type fields Event
	err := json.Unmarshal(text, (*fields)(e))
	e.Routine = e.Routine || oldtext.Routine(e.Message)
	return err
}

// Number is a float64 whose NaN and infinities, which JSON lacks, become null.
type Number = number.JSON

// Metrics holds the values of metrics by their names.
type Metrics map[string]Number

// MetricsOf returns the view of metrics.
func MetricsOf(m map[string]float64) Metrics {
	out := Metrics{}
	for k, v := range m {
		out[k] = Number(v)
	}
	return out
}

// TimeOf returns the time, nil if there is none.
func TimeOf(t *timestamppb.Timestamp) *time.Time {
	if t == nil {
		return nil
	}
	at := t.AsTime()
	return &at
}

// JobOf returns the view of a job.
func JobOf(j *pb.Job) Job {
	v := Job{
		ID: j.GetId(), Name: j.GetName(), State: State(j.GetState()), Reason: j.GetReason(), Error: j.GetError(),
		Warnings: j.GetWarnings(), Rollbacks: j.GetRollbacks(), Invited: j.GetInvited(), UnusedWorkers: j.GetUnusedWorkers(),
		Priority: j.GetPriority(), SubmittedAt: TimeOf(j.GetSubmittedAt()), StartedAt: TimeOf(j.GetStartedAt()),
		EndedAt: TimeOf(j.GetEndedAt()), Epoch: j.GetCursor().GetEpoch(), Step: j.GetCursor().GetStep(), Epochs: j.GetEpochs(),
		StepsPerEpoch: j.GetStepsPerEpoch(), Records: j.GetRecords(), Parameters: j.GetParameters(),
		RecordsPerSecond: Number(j.GetRecordsPerSecond()), Lanes: j.GetLanes(), WorkersMin: j.GetWorkersMin(),
		WorkersMax: j.GetWorkersMax(), Generation: j.GetGeneration(), WeightsSHA256: j.GetWeightsSha256(), Owner: j.GetOwner(), Settings: j.GetSettings(), Naive: MetricsOf(j.GetNaive()),
		Labels: j.GetLabels(), Archived: j.GetArchived(), WaitsForClient: oldtext.ClientWait(j) != nil, Replaced: j.GetReplaced(),
		RepeatedSteps: j.GetRepeatedSteps(), StepFraction: Number(j.GetStepFraction()), Members: []Member{}, History: []Epoch{}, Checkpoints: []Checkpoint{},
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

// EpochOf returns the view of an epoch.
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

// PointOf returns the view of a step.
func PointOf(p *pb.StepPoint) Point {
	return Point{
		p.GetGlobalStep(), p.GetCursor().GetEpoch(), p.GetCursor().GetStep(), Number(p.GetLoss()), MetricsOf(p.GetMetrics()),
		Number(p.GetRecordsPerSecond()), Number(p.GetLearningRate()), Number(p.GetGradientNorm()),
	}
}

// EventOf returns the view of an event.
func EventOf(e *pb.Event) Event {
	return Event{At: TimeOf(e.GetAt()), Node: e.GetNode(), Message: e.GetMessage(), Routine: e.GetRoutine() || oldtext.Routine(e.GetMessage())}
}

// Proto returns the step that p is the view of.
func (p Point) Proto() *pb.StepPoint {
	metrics := make(map[string]float64, len(p.Metrics))
	for name, v := range p.Metrics {
		metrics[name] = float64(v)
	}
	return &pb.StepPoint{GlobalStep: p.GlobalStep, Cursor: &pb.Cursor{Epoch: p.Epoch, Step: p.Step}, Loss: float64(p.Loss),
		Metrics: metrics, RecordsPerSecond: float64(p.RecordsPerSecond), LearningRate: float64(p.LearningRate), GradientNorm: float64(p.GradientNorm)}
}

// State returns a state as people write it: "running".
func State(s pb.JobState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "JOB_STATE_"))
}

// AtWork returns the workers that a job has now: the members of its last generation, if it
// runs, or waits for its client without being suspended.
func AtWork(j *pb.Job) []*pb.Member {
	if w := oldtext.ClientWait(j); j.GetState() != pb.JobState_JOB_STATE_RUNNING && (w == nil || w.Suspended) {
		return nil
	}
	return j.GetMembers()
}
