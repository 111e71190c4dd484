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

// replica is the training state of one job in this worker's memory. It is the same, bit for
// bit, on every rank at the same position. It changes only in start, startEvaluated, commit, overflow,
// endEpoch, startRefit, endRefit and restore, each of which leaves it intact. In between it may be read. A checkpoint is
// decoded into its memory; meanwhile, and if that fails, it is not held.
type replica struct {
	lanes   []int // the lanes that the learner computes
	width   int   // the number of lanes that it has room for
	edition int   // of the job; 0 means edition.First
	learner learner
	bytes   int64 // of its tensors in a checkpoint, roughly
	threads int   // that hash the state; 0 means 1
	// progress, if not nil, is called while the state is hashed, written or read, by any goroutine.
	progress func()
	// held is false until the replica has a state: started, copied or restored.
	held bool
	// spent means that the learner has freed its initial weights, so start must not be called.
	spent   bool
	at      position
	repeats int          // how often a step was computed again because a gradient overflowed
	legacy  *legacySums  // of the current epoch; usually nil
	initial *epochResult // the evaluation of the start weights, or nil
	history []epochResult
	stopped string // why the job stopped before its last epoch
	// conclusion is that of the first training, once a refit has begun; otherwise nil.
	conclusion *conclusion
	// batches identifies the batches of a fed job before at.
	batches batchfile.Chain
}

// legacySums is what the checkpoints of earlier releases have in place of the statistics of an
// unfinished epoch: the results of its steps, each times its number of records.
type legacySums struct {
	Records int          `json:"records"`
	Loss    exactFloat   `json:"loss"`
	Metrics []exactFloat `json:"metrics"`
}

// trainResult returns the training loss and metrics of the current epoch. If an earlier release
// began it, they are the means of its two parts, weighted by their records.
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
	Repeats      int          `json:"repeats,omitempty"` // since the job began
	TrainLoss    exactFloat   `json:"train_loss"`
	TrainMetrics []exactFloat `json:"train_metrics"`
	// Tested means that the epoch ended with an evaluation, on the validation data if
	// Validated is set, otherwise on the test data.
	Tested      bool         `json:"tested"`
	Validated   bool         `json:"validated,omitempty"`
	TestLoss    exactFloat   `json:"test_loss"`
	TestMetrics []exactFloat `json:"test_metrics"`
	// Kept is set if the job keeps the best parameters as its model, and this epoch's were
	// the best so far.
	Kept bool `json:"kept,omitempty"`
	// Seen marks a start that may have been trained on the evaluated records.
	Seen bool `json:"seen,omitempty"`
	// Start is the evaluation of the start weights, in the result of the first epoch.
	Start *epochResult `json:"start,omitempty"`
	// RefitSteps is the length of the refit that follows the epoch, or 0.
	RefitSteps int `json:"refit_steps,omitempty"`
	// Halted means that the client of a supervised or fed job has stopped it here, before its last step.
	Halted bool `json:"halted,omitempty"`
	// seconds is the wall time of the epoch on this worker. It is not part of the replicated
	// state, and 0 if this worker did not run the whole epoch.
	seconds float64
	// stoppedWithin tells endEpoch that a callback, and not a loader, has ended the epoch early.
	stoppedWithin bool
}

// message returns r as a message to the coordinator; names lists the metrics.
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

// shorten leaves out most epochs of a very long training.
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

// exactFloat is a float64 whose text form preserves every bit, and NaN and infinities.
type exactFloat float64

func exactFloats(values []float64) (out []exactFloat) {
	for _, v := range values {
		out = append(out, exactFloat(v))
	}
	return out
}

// MarshalText writes hexadecimal floating point.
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

// start gives the replica the job's initial state.
func (r *replica) start() {
	r.learner.Init()
	r.held, r.at, r.legacy, r.history, r.stopped = true, position{Edition: r.jobEdition()}, nil, nil, ""
	r.initial, r.repeats, r.conclusion = nil, 0, nil
	r.batches = batchfile.Chain{}
}

// startEvaluated records the evaluation of the initial state, which completes that state.
func (r *replica) startEvaluated(result epochResult, counts bool) {
	if result.Seen = !counts; counts {
		r.judge(&result)
	}
	r.held, r.initial = true, &result
}

// judge passes an evaluation to early stopping and to the schedule, and returns why the job should stop.
func (r *replica) judge(result *epochResult) (stop string) {
	metrics := make([]float64, len(result.TestMetrics))
	for i, m := range result.TestMetrics {
		metrics[i] = float64(m)
	}
	verdict := r.learner.Evaluated(float64(result.TestLoss), metrics)
	result.Kept = verdict.Kept
	return verdict.Stop
}

// commit moves the replica to the next step, after the learner has committed the step.
func (r *replica) commit() {
	r.at = position{Epoch: r.at.Epoch, Step: r.at.Step + 1, Edition: r.at.lineage(r.jobEdition())}
}

// overflow records that the learner raised exponents instead of committing the step.
func (r *replica) overflow(probe bool) {
	if !probe {
		r.repeats++
	}
	r.at.Edition = r.at.lineage(r.jobEdition())
	r.at.Attempt++
}

// endEpoch moves the replica from the end of an epoch to the next epoch, or to the end of
// the job if the result of the evaluation stops it. If the job has a refit, that is due instead of its end.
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
	if s.over(to) && s.RefitPass > 0 {
		result.RefitSteps = max(result.GlobalStep, s.RefitPass)
		to.Epoch, to.Step, to.Attempt = r.at.Epoch, r.at.Step, r.at.Attempt+1
	}
	if result.Epoch == 0 {
		result.Start = r.initial
	}
	if r.history = append(r.history, result); len(r.history) > 2*downsample.MaxEpochs {
		r.history = shorten(r.history)
	}
	r.learner.ResetEpoch()
	r.legacy, r.at = nil, to
}

// startRefit keeps the conclusion of the first training, and gives the learner its initial state.
func (r *replica) startRefit(c *conclusion) {
	r.learner.Init()
	r.conclusion, r.at.Edition = c, r.at.lineage(r.jobEdition())
	r.at.Attempt++
}

// endRefit moves the replica from the last step of the refit to the end of the job.
func (r *replica) endRefit(s span) {
	r.learner.ResetEpoch()
	r.at = position{Epoch: s.Epochs, Edition: r.at.lineage(r.jobEdition())}
}

// record is the serialized form of everything in a replica except cursor and tensors.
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

// describe returns the record of r as JSON. Equal replicas give equal text.
func (r *replica) describe() (string, error) {
	text, err := json.Marshal(record{Attempt: r.at.Attempt, Edition: r.at.Edition, Repeats: r.repeats, Sums: r.legacy, Start: r.initial, History: r.history, Stopped: r.stopped,
		Conclusion: r.conclusion, Batches: r.batches})
	if err != nil {
		return "", fmt.Errorf("training state: %w", err)
	}
	return string(text), nil
}

// forgetStart frees the initial weights, which a replica that holds a state does not need.
func (r *replica) forgetStart() {
	if r.learner.ForgetStart() {
		r.spent = true
		machine.Reclaim(float64(disk.BytesOf(tensorsOf(r.learner.ParamTensors()))))
	}
}
