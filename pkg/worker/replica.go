package worker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/downsample"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// replica is this worker's in-memory copy of a job's training state. The replicas of all ranks are bit-identical when
// they are at the same position.
//
// A replica changes only in the methods start, startEvaluated, commit, overflow, endEpoch, startRefit, endRefit and
// restore. Each of them leaves it consistent, and it may be read at any time between them. Checkpoints are decoded
// directly into the replica's memory, so the replica is marked as invalid (held is false) during decoding and after
// decoding has failed.
type replica struct {
	// lanes lists the slices of the global batch that this worker computes.
	lanes []int
	// width is the number of lanes (slices of the global batch) for which the trainer's buffers were sized.
	width int
	// edition is the job's numerics version. 0 means edition.First.
	edition int
	learner learner
	bytes   int64 // approximate size of the tensors in a checkpoint
	threads int   // number of threads for hashing the state; 0 means 1
	// progress, if not nil, is called repeatedly while the state is being hashed, written or read. It may be called
	// from any goroutine.
	progress func()
	// held is true if the replica contains a valid training state, which was either initialized, copied from another
	// worker, or restored from a checkpoint.
	held bool
	// spent is true once the trainer has freed its initial weights. The replica can then no longer be reset with
	// replica.start.
	spent bool
	at    position
	// repeats counts the steps that were recomputed because a gradient overflowed.
	repeats int
	// legacy holds the current epoch's partial results if they came from a checkpoint of an earlier release. It is
	// usually nil.
	legacy  *legacySums
	initial *epochResult // initial is the evaluation of the job's initial weights, or nil if they were not evaluated.
	history []epochResult
	stopped string // why the job stopped before its last epoch
	// conclusion holds the final evaluation of the first training run once the job has begun to retrain on all records
	// (data.refit). Otherwise it is nil.
	conclusion *conclusion
	// batches is a running hash over all batches consumed so far. It is used only if the job's client streams the
	// batches.
	batches batchfile.Chain
}

// legacySums is the format in which checkpoints of earlier releases store the results of an unfinished epoch. Loss and
// Metrics are sums over the epoch's steps, with each step weighted by its number of records.
type legacySums struct {
	Records int          `json:"records"`
	Loss    exactFloat   `json:"loss"`
	Metrics []exactFloat `json:"metrics"`
}

// trainResult returns the training loss and metrics of the current epoch. If the epoch was resumed from a checkpoint of
// an earlier release, the results from before and after the checkpoint are averaged, weighted by their numbers of
// records.
func (r *replica) trainResult() (loss exactFloat, metrics []exactFloat) {
	o := r.learner.EpochResult()
	loss, metrics = exactFloat(o.Loss), exactFloats(o.Metrics)
	if s := r.legacy; s != nil && s.Records > 0 {
		mean := func(sum, rest exactFloat) exactFloat {
			if o.Records > 0 {
				sum += exactFloat(rest * exactFloat(o.Records))
			}
			return sum / exactFloat(s.Records+o.Records)
		}
		loss = mean(s.Loss, loss)
		for i := range min(len(metrics), len(s.Metrics)) {
			metrics[i] = mean(s.Metrics[i], metrics[i])
		}
	}
	return loss, metrics
}

// epochResult holds the measurements of one finished epoch.
type epochResult struct {
	Epoch        int          `json:"epoch"`
	GlobalStep   int          `json:"global_step"`
	Repeats      int          `json:"repeats,omitempty"` // steps recomputed after an overflow since the job began
	TrainLoss    exactFloat   `json:"train_loss"`
	TrainMetrics []exactFloat `json:"train_metrics"`
	// Tested is true if the epoch ended with an evaluation. The evaluation used the validation data if Validated is
	// true, and the test data otherwise.
	Tested      bool         `json:"tested"`
	Validated   bool         `json:"validated,omitempty"`
	TestLoss    exactFloat   `json:"test_loss"`
	TestMetrics []exactFloat `json:"test_metrics"`
	// Kept is true if the job keeps its best parameters as the final model, and this epoch produced the best parameters
	// so far.
	Kept bool `json:"kept,omitempty"`
	// Seen is used only in the evaluation of the job's initial weights. It is true if those weights may already have
	// been trained on the records that they were evaluated on.
	Seen bool `json:"seen,omitempty"`
	// Start is the evaluation of the job's initial weights. It is set only in the result of the first epoch.
	Start *epochResult `json:"start,omitempty"`
	// RefitSteps is the number of steps in the final retraining on all records (data.refit), if that follows this
	// epoch. Otherwise it is 0.
	RefitSteps int `json:"refit_steps,omitempty"`
	// Halted is true if the client stopped the job in this epoch, before the job's last step. A client can do so from
	// its callback or by ending its stream of batches.
	Halted bool `json:"halted,omitempty"`
	// seconds is the wall time of the epoch on this worker. It is not part of the replicated
	// state, and 0 if this worker did not run the whole epoch.
	seconds float64
	// stoppedWithin is true if the client's callback, rather than its data loader, ended the epoch early.
	stoppedWithin bool
}

// message converts r to its protobuf form. names lists the names of the metrics.
func (r epochResult) message(names []string) *pb.EpochResult {
	m := &pb.EpochResult{
		Epoch: int32(r.Epoch), GlobalStep: int64(r.GlobalStep), RepeatedSteps: int64(r.Repeats), Seconds: r.seconds,
		TrainLoss: float64(r.TrainLoss), TrainMetrics: named(names, r.TrainMetrics), Kept: r.Kept, Seen: r.Seen, RefitSteps: int64(r.RefitSteps),
	}
	loss, metrics := float64(r.TestLoss), named(names, r.TestMetrics)
	switch {
	case r.Validated:
		m.ValidationLoss, m.ValidationMetrics = &loss, metrics
	case r.Tested:
		m.TestLoss, m.TestMetrics = &loss, metrics
	}
	if r.Start != nil {
		m.Start = r.Start.message(names)
	}
	return m
}

func historyMessage(names []string, history []epochResult) []*pb.EpochResult {
	out := make([]*pb.EpochResult, len(history))
	for i, r := range history {
		out[i] = r.message(names)
	}
	return out
}

// shorten downsamples the history of a job with very many epochs.
func shorten(history []epochResult) []epochResult {
	return downsample.Epochs(history, func(r epochResult) (int, bool) { return r.Epoch, r.Kept })
}

func named[T ~float64](names []string, values []T) map[string]float64 {
	if len(values) == 0 {
		return nil
	}
	out := make(map[string]float64, len(values))
	for i, v := range values {
		name := strconv.Itoa(i)
		if i < len(names) {
			name = names[i]
		}
		out[name] = float64(v)
	}
	return out
}

// exactFloat is a float64 whose text encoding is lossless and supports NaN and infinities.
type exactFloat float64

func exactFloats(values []float64) (out []exactFloat) {
	for _, v := range values {
		out = append(out, exactFloat(v))
	}
	return out
}

// MarshalText encodes f in hexadecimal floating-point notation.
func (f exactFloat) MarshalText() ([]byte, error) {
	return strconv.AppendFloat(nil, float64(f), 'x', -1, 64), nil
}

// UnmarshalText reads what MarshalText wrote.
func (f *exactFloat) UnmarshalText(text []byte) error {
	v, err := strconv.ParseFloat(string(text), 64)
	*f = exactFloat(v)
	return err
}

func (r *replica) jobEdition() int { return cmp.Or(r.edition, edition.First) }

// start resets the replica to the job's initial training state.
func (r *replica) start() {
	r.learner.Init()
	r.held, r.at, r.legacy, r.history, r.stopped = true, position{Edition: r.jobEdition()}, nil, nil, ""
	r.initial, r.repeats, r.conclusion = nil, 0, nil
	r.batches = batchfile.Chain{}
}

// startEvaluated stores the evaluation of the job's initial weights, which completes the initial training state. If the
// boolean argument is true, early stopping and the learning rate schedule take the result into account.
func (r *replica) startEvaluated(result epochResult, counts bool) {
	result.Seen = !counts
	if counts {
		r.judge(&result)
	}
	r.held, r.initial = true, &result
}

// judge passes an evaluation result to early stopping and to the learning rate schedule. It returns the reason why the
// job should stop, or "" if it should continue.
func (r *replica) judge(result *epochResult) (stop string) {
	metrics := make([]float64, len(result.TestMetrics))
	for i, m := range result.TestMetrics {
		metrics[i] = float64(m)
	}
	verdict := r.learner.Evaluated(float64(result.TestLoss), metrics)
	result.Kept = verdict.Kept
	return verdict.Stop
}

// commit advances the replica's position to the next step. Call it after the trainer has applied the update.
func (r *replica) commit() {
	r.at = position{Epoch: r.at.Epoch, Step: r.at.Step + 1, Edition: r.at.lineage(r.jobEdition())}
}

// overflow records an attempt at a step that only adjusted the scale of the integer gradients and did not update the
// parameters. The argument is true if the attempt made an initial estimate of the scale, and false if a gradient
// overflowed.
func (r *replica) overflow(probe bool) {
	if !probe {
		r.repeats++
	}
	r.at.Edition = r.at.lineage(r.jobEdition())
	r.at.Attempt++
}

// endEpoch records an epoch's result and advances the replica to the next epoch. If early stopping or the client stops
// the job, it advances to the end of the job instead. A job with data.refit does not end there, but becomes ready to
// retrain on all records.
func (r *replica) endEpoch(result epochResult, s span) {
	next, stop := r.at.Epoch+1, ""
	if result.Tested {
		stop = r.judge(&result)
	}
	if result.Halted {
		stop = "its callback asked for that"
		if r.at.Step < s.stepsIn(r.at.Epoch) {
			stop = "its loader continues in another job"
		}
	}
	if result.stoppedWithin {
		r.stopped = fmt.Sprintf("stopped after %d of %d steps: its callback asked for that", result.GlobalStep, s.Steps)
		next = s.Epochs
	} else if stop != "" && next < s.Epochs {
		r.stopped = fmt.Sprintf("stopped after %d of %d epochs: %s", next, s.Epochs, stop)
		next = s.Epochs
	}
	to := position{Epoch: next, Edition: r.at.lineage(r.jobEdition())}
	// The job now retrains on all records (data.refit), and those steps continue the numbering of the current epoch.
	// Epoch and step therefore stay the same, so increment Attempt to show that the state has changed.
	if s.over(to) && s.RefitPass > 0 {
		result.RefitSteps = max(result.GlobalStep, s.RefitPass)
		to.Epoch, to.Step, to.Attempt = r.at.Epoch, r.at.Step, r.at.Attempt+1
	}
	if result.Epoch == 0 {
		result.Start = r.initial
	}
	r.history = append(r.history, result)
	if len(r.history) > 2*downsample.MaxEpochs {
		r.history = shorten(r.history)
	}
	r.learner.ResetEpoch()
	r.legacy, r.at = nil, to
}

// startRefit stores c, the final evaluation of the first training run, and resets the trainer to its initial state for
// the retraining on all records.
func (r *replica) startRefit(c *conclusion) {
	r.learner.Init()
	r.conclusion, r.at.Edition = c, r.at.lineage(r.jobEdition())
	r.at.Attempt++
}

// endRefit advances the replica to the end of the job, after the last step of the retraining on all records
// (data.refit).
func (r *replica) endRefit(s span) {
	r.learner.ResetEpoch()
	r.at = position{Epoch: s.Epochs, Edition: r.at.lineage(r.jobEdition())}
}

// record is the JSON metadata of a checkpoint. It holds the whole training state except for the tensors, the epoch and
// the step.
type record struct {
	Attempt int           `json:"attempt"`
	Edition int           `json:"edition"`
	Repeats int           `json:"repeats,omitempty"`
	Sums    *legacySums   `json:"sums,omitempty"`
	Start   *epochResult  `json:"start,omitempty"`
	History []epochResult `json:"history"`
	Stopped string        `json:"stopped,omitempty"`

	Conclusion *conclusion     `json:"conclusion,omitempty"`
	Batches    batchfile.Chain `json:"batches,omitzero"`
}

// describe encodes the replica's metadata, which is a [record], as JSON. Equal replicas produce identical text.
func (r *replica) describe() (string, error) {
	text, err := json.Marshal(record{Attempt: r.at.Attempt, Edition: r.at.Edition, Repeats: r.repeats, Sums: r.legacy, Start: r.initial, History: r.history, Stopped: r.stopped,
		Conclusion: r.conclusion, Batches: r.batches})
	if err != nil {
		return "", fmt.Errorf("cannot encode the training state: %w", err)
	}
	return string(text), nil
}

// forgetStart frees the trainer's copy of the initial weights, which is not needed once the replica holds a training
// state.
func (r *replica) forgetStart() {
	if r.learner.ForgetStart() {
		r.spent = true
		machine.Reclaim(float64(disk.BytesOf(tensorsOf(r.learner.ParamTensors()))))
	}
}
