// Package convert translates between the types of the replicated state (package cluster) and the protobuf messages that
// the coordinator exchanges with workers and clients.
//
// The two are separate because they change under different rules: the state is stored in the Raft log, where every change
// needs a new log version, while messages may gain fields at any time. A function named FromX reads a message, and a function
// named ToX builds one.
package convert

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// FromCursor converts a training position (epoch and step) from its protobuf form. A nil cursor means the start of
// training.
func FromCursor(c *pb.Cursor) cluster.Cursor {
	return cluster.Cursor{Epoch: c.GetEpoch(), Step: c.GetStep()}
}

// ToCursor converts a training position (epoch and step) to its protobuf form.
func ToCursor(c cluster.Cursor) *pb.Cursor { return &pb.Cursor{Epoch: c.Epoch, Step: c.Step} }

// FromHistory converts the per-epoch results that a worker has reported from their protobuf form.
func FromHistory(in []*pb.EpochResult) []cluster.EpochResult {
	var out []cluster.EpochResult
	for _, r := range in {
		e := cluster.EpochResult{
			Epoch: r.GetEpoch(), TrainLoss: cluster.Number(r.GetTrainLoss()), TrainMetrics: floats[cluster.Number](r.GetTrainMetrics()),
			TestMetrics: floats[cluster.Number](r.GetTestMetrics()), Seconds: cluster.Number(r.GetSeconds()), GlobalStep: r.GetGlobalStep(), Kept: r.GetKept(), Seen: r.GetSeen(),
			RepeatedSteps: r.GetRepeatedSteps(), RefitSteps: r.GetRefitSteps(),
		}
		if r != nil && r.TestLoss != nil {
			loss := cluster.Number(*r.TestLoss)
			e.TestLoss = &loss
		}
		if r != nil && r.ValidationLoss != nil {
			loss := cluster.Number(*r.ValidationLoss)
			e.ValidationLoss, e.ValidationMetrics = &loss, floats[cluster.Number](r.GetValidationMetrics())
		}
		if start := r.GetStart(); start != nil && start.Start == nil {
			e.Start = &FromHistory([]*pb.EpochResult{start})[0]
		}
		if u := r.GetUncalibrated(); u != nil && u.Start == nil && u.Uncalibrated == nil {
			e.Uncalibrated = &FromHistory([]*pb.EpochResult{u})[0]
		}
		out = append(out, e)
	}
	return out
}

// ToHistory converts per-epoch results to their protobuf form.
func ToHistory(in []cluster.EpochResult) []*pb.EpochResult {
	var out []*pb.EpochResult
	for _, r := range in {
		out = append(out, &pb.EpochResult{
			Epoch: r.Epoch, TrainLoss: float64(r.TrainLoss), TrainMetrics: floats[float64](r.TrainMetrics),
			TestLoss: (*float64)(r.TestLoss), TestMetrics: floats[float64](r.TestMetrics),
			ValidationLoss: (*float64)(r.ValidationLoss), ValidationMetrics: floats[float64](r.ValidationMetrics),
			Seconds: float64(r.Seconds), GlobalStep: r.GlobalStep, Kept: r.Kept, Seen: r.Seen, RepeatedSteps: r.RepeatedSteps, RefitSteps: r.RefitSteps,
		})
		if r.Uncalibrated != nil {
			out[len(out)-1].Uncalibrated = ToHistory([]cluster.EpochResult{*r.Uncalibrated})[0]
		}
		if r.Start != nil {
			out[len(out)-1].Start = ToHistory([]cluster.EpochResult{*r.Start})[0]
		}
	}
	return out
}

func floats[To, From ~float64](in map[string]From) map[string]To {
	if in == nil {
		return nil
	}
	out := make(map[string]To, len(in))
	for k, v := range in {
		out[k] = To(v)
	}
	return out
}

// ToMembers converts the list of a job's workers to its protobuf form.
func ToMembers(in []cluster.Member) []*pb.Member {
	var out []*pb.Member
	for _, m := range in {
		lanes := make([]int32, len(m.Lanes))
		for i, lane := range m.Lanes {
			lanes[i] = int32(lane)
		}
		out = append(out, &pb.Member{WorkerId: m.Worker, Address: m.Address, Origin: m.Origin, Lanes: lanes})
	}
	return out
}

// ToCheckpoint converts a checkpoint record to its protobuf form. It returns nil if k is nil.
func ToCheckpoint(k *cluster.Checkpoint) *pb.Checkpoint {
	if k == nil {
		return nil
	}
	return &pb.Checkpoint{Cursor: ToCursor(k.Cursor), Sha256: k.SHA256, Bytes: k.Bytes, WorkerIds: k.Workers, Copied: k.Copied, Stored: k.Stored}
}

// ToAssignment returns the message that orders a worker to train the job j. The message lists all current workers of
// the job.
func ToAssignment(j *cluster.Job) *pb.Assignment {
	return &pb.Assignment{
		JobId: j.Key, Generation: j.Generation, Members: ToMembers(j.Members), SpecYaml: j.Spec, DataRoot: j.DataRoot,
		TrainManifest: j.TrainManifest, TestManifest: j.TestManifest, ValidationManifest: j.ValidationManifest, Checkpoint: ToCheckpoint(j.Floor()), Restore: j.Restore,
		Supervised: j.Supervised, WithOptimizer: j.WithOptimizer, Orderly: j.Orderly, Shards: j.Shards, Rules: int32(j.Rules), BaseInPlace: j.Base.InPlace,
		StoreOptimizer: j.WithOptimizer && j.Call.Leased, StepCallbacks: calls.StepCallbacks(j),
	}
}

// ToEvents converts the entries of a job's log to their protobuf form.
func ToEvents(in []cluster.Event) []*pb.Event {
	var out []*pb.Event
	for _, e := range in {
		out = append(out, &pb.Event{At: ToTime(e.At), Node: e.Node, Message: e.Message, Routine: e.Routine, Step: e.Step})
	}
	return out
}

// ToTime converts a time to a protobuf timestamp. The zero time becomes nil.
func ToTime(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

// ToState converts the phase of a job or a search to its protobuf form.
func ToState(p cluster.Phase) pb.JobState {
	switch p {
	case cluster.Queued:
		return pb.JobState_JOB_STATE_QUEUED
	case cluster.Running:
		return pb.JobState_JOB_STATE_RUNNING
	case cluster.Waiting:
		return pb.JobState_JOB_STATE_WAITING
	case cluster.Succeeded:
		return pb.JobState_JOB_STATE_SUCCEEDED
	case cluster.Failed:
		return pb.JobState_JOB_STATE_FAILED
	case cluster.Cancelled:
		return pb.JobState_JOB_STATE_CANCELLED
	}
	return pb.JobState_JOB_STATE_UNSPECIFIED
}

// ToWait converts the reason why a job is waiting to its protobuf form. It returns nil for reasons that clients do not
// need to handle specially.
func ToWait(c cluster.Cause, suspended bool) *pb.Wait {
	kind, ok := map[cluster.CauseKind]pb.Wait_Kind{
		cluster.AwaitsCallback: pb.Wait_KIND_CALLBACK,
		cluster.AwaitsBatch:    pb.Wait_KIND_BATCH,
		cluster.AwaitsStore:    pb.Wait_KIND_STORE,
		cluster.AwaitsMemory:   pb.Wait_KIND_MEMORY,
	}[c.Kind]
	if !ok {
		return nil
	}
	return &pb.Wait{Kind: kind, Epoch: c.Epoch, Step: c.Step, ClientLost: c.ClientLost, Suspended: suspended}
}

// maxText is the maximum length in bytes of a string that the coordinator accepts from a worker or client, such as an
// error message.
const maxText = 64 << 10

// Truncate shortens a string that came from a worker or client to at most maxText bytes. It never leaves a part of a
// character, because protobuf refuses to send a message that contains invalid UTF-8.
func Truncate(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxText)], "") }

// Progress is a running job's progress according to the latest report from its workers.
type Progress struct {
	Generation uint64
	Cursor     cluster.Cursor
	History    []cluster.EpochResult
	Rate       float64 // records per second
	Fraction   float64 // the completed fraction of the current step
}

// ToJob converts a job to the message that users receive. The second argument is the job's latest progress, which is
// not committed to Raft yet. It may be nil.
func ToJob(j *cluster.Job, live *Progress) *pb.Job {
	out := &pb.Job{
		Id: j.ID, Reference: cluster.Reference(j.ID, j.SubmittedAt), Name: j.Name, State: ToState(j.Phase), Reason: j.Reason, Priority: int32(j.Priority), Owner: j.Owner,
		SubmittedAt: ToTime(j.SubmittedAt), StartedAt: ToTime(j.StartedAt), EndedAt: ToTime(j.EndedAt),
		SpecYaml: j.Spec, Settings: j.Settings, Cursor: ToCursor(j.Reached), Epochs: int32(j.Epochs), StepsPerEpoch: j.StepsPerEpoch,
		Records: j.Records, Parameters: j.Parameters, Naive: j.Naive, Baseline: j.Baseline, Generation: j.Generation, Members: ToMembers(j.Members),
		History: ToHistory(j.History), WeightsSha256: j.WeightsSHA, Error: j.Error, Rollbacks: j.Provenance.Rollbacks,
		Lanes: int32(j.Lanes), WorkersMin: int32(j.MinWorkers), WorkersMax: int32(j.MaxWorkers), Labels: labels.List(j.Labels), Archived: j.Archived,
	}
	out.Collected = j.Call.Collected
	if j.Phase != cluster.Running {
		out.Wait = ToWait(j.Why(), j.SuspendedForClient())
	}
	if j.Phase == cluster.Succeeded && j.HasOptimizer() {
		out.OptimizerSha256 = j.Optimizer.SHA256
	}
	for _, w := range j.Warnings {
		out.WarningWorkers = append(out.WarningWorkers, w.Worker)
	}
	if n := len(j.History); n > 0 {
		out.RepeatedSteps = j.History[n-1].RepeatedSteps
	}
	for _, i := range j.Invited {
		out.Invited = append(out.Invited, i.Worker)
	}
	for i := range j.Checkpoints {
		out.Checkpoints = append(out.Checkpoints, ToCheckpoint(&j.Checkpoints[i]))
	}
	if live != nil && live.Generation == j.Generation && j.Phase == cluster.Running {
		out.RecordsPerSecond, out.Cursor, out.StepFraction = live.Rate, ToCursor(live.Cursor), live.Fraction
		if cluster.Epochs(live.History) > cluster.Epochs(j.History) {
			out.History = ToHistory(live.History)
		}
	}
	out.Result = runs.Result(out)
	out.Warnings = warnings(j, out.Result)
	return out
}

// warnings returns the warnings to show to the job's owner.
func warnings(j *cluster.Job, result *pb.EpochResult) (all []string) {
	for _, w := range j.Warnings {
		all = append(all, "worker "+w.Worker+": "+w.Message)
	}
	if w := j.CrashWarning(); w != "" {
		all = append(all, w)
	}
	if j.Phase == cluster.Succeeded && result.GetEpoch() < 0 {
		all = append(all, "no epoch was better than the initial model, so the model keeps its initial weights; try a lower learning rate")
	}
	if j.LacksModel() {
		all = append(all, "the coordinators do not have the model yet: they will copy it as soon as a worker that has it is connected")
	}
	if j.Provenance.Cause != "" && j.Phase != cluster.Failed {
		all = append(all, j.Provenance.Cause)
	}
	return all
}
