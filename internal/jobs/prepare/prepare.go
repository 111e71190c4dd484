// Package prepare makes a job ready to train. It combines the job file with the data, the network and the initial
// weights.
//
// # Entry points
//
// [New] reads every record of the data files to compute checksums and normalization statistics. It stores the results
// in manifests, which describe the data and are sent along with the job. Workers call [FitOutline], which takes
// those manifests instead of reading the data.
//
// [Outline] and [FitOutline] do the same without keeping the initial weights in memory. Coordinators use them, as do
// the commands that only validate a job. Workers use them until they know that the job fits into their memory.
//
// # Resolving
//
// Filling in the settings that a job leaves open is called resolving the job, which package resolve does for New. The
// result, Job.Spec, gives bit-identical results when it is run again, and New adds nothing to it then. [Complete] and
// [Pin] run only the first stages: they choose the model of a job with "model: auto", and download pretrained models.
//
// A job with the field scale is first resolved as if it ran on one machine, and is then planned for its cluster.
//
// A job that starts from a model trained by lockstep inherits the settings that it leaves open from that model. Pin
// handles this too.
//
// New and Fit produce the same plan, so workers can train any job that a coordinator has accepted. Errors in the job
// file are returned as job.Problems, with line and column numbers.
//
// # Cost
//
// New takes as long as reading the data. Fit takes milliseconds, plus the time to read the file of weights if the job
// has one.
package prepare

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Job is a job that is ready to train: its network has been checked against its data.
type Job struct {
	Spec *job.Spec
	// Root is the directory against which the job's relative paths are resolved.
	Root string
	// Train holds the training records, which are reshuffled in each epoch.
	Train *Split
	// Test and Validation hold the records that the model is evaluated on, which are read in order. Each is nil if the
	// job has no such split.
	Test, Validation *Split
	// Refit holds the records for a job with data.refit, which trains again from the start after its evaluation. They
	// are the training records together with the held-out ones, and are reshuffled in each pass. Refit is nil for other
	// jobs.
	Refit *Split
	// Plan is the network to train, with its initial weights.
	Plan *nn.Plan
	// Inference is the same network, sized for the maximum sequence length so that it can be applied to new records.
	// Plan is only sized for the longest text in the job's own data.
	Inference *nn.Plan
	// Start reports which tensors are loaded from the file in start.weights. It is nil if the job has no such file.
	Start *weights.Report
	// FairStart is true if the metrics of the initial weights can be compared fairly with the metrics after each epoch.
	// It is false if the evaluation records were split off from training data that may have changed since the model in
	// start.weights was trained. That model has then seen most of the evaluation records.
	FairStart bool
	// Data summarizes the data that [New] read. It is nil for a job created by [FitOutline].
	Data *dataset.Summary
	// Table holds the inferred column types if [New] chose the model for a table automatically. Otherwise it is nil.
	Table *profile.Table

	// folders holds the warnings about the files of pretrained models. It is nil for a job created by Fit.
	folders *folderCheck
	// planned records the settings that Resolve chose to suit the cluster that the job's "scale" field describes. It is
	// zero if Resolve did not plan the job for a cluster.
	planned resolve.Scaling
	// prefixNote is the result of [Job.PrefixNote]. It is "" for a job created by Fit.
	prefixNote string
	// isolated lists the splits that are free of data leakage from the model in start.weights (see [Job.Isolated]). It
	// is an array rather than a slice so that Job stays comparable.
	isolated [3]shard.Split

	resolution // resolution records the outcome of filling in the job's open settings. It is zero for a job created by Fit.
}

// resolution is an unexported alias. Embedding it makes Job implement resolve.Resolved without adding an exported field
// or method.
type resolution = resolve.Resolution

// Split is one part of a job's data, such as the training set or the test set.
type Split struct {
	Manifest *shard.Manifest
	Dealer   *shard.Sampler
}

// New reads the data of a job, and builds the network for that data. A job with an automatic model or pretrained models
// first has its open settings filled in, so use Job.Spec instead of spec afterwards.
func New(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	return build(ctx, spec, root, (*Job).loadWeights)
}

// Outline is like [New], but for callers that do not run the network. It validates the initial weights without keeping
// them in memory. Call [Job.WithWeights] before computing with the job's plans.
func Outline(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	return build(ctx, spec, root, (*Job).outlineWeights)
}

func build(ctx context.Context, spec *job.Spec, root string, start func(*Job) error) (*Job, error) {
	ctx, end := parsecache.With(ctx)
	defer end()
	j, err := Resolve(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	resolve.AnnounceWeights(ctx, j.Spec)
	if err := start(j); err != nil {
		return nil, err
	}
	if err := j.checkTargets(ctx); err != nil {
		return nil, err
	}
	j.folders = checkFolders(j, false)
	return j, nil
}

// Baselines returns the scores of trivial predictors for the job's targets, for comparison with the model. It returns
// nil for a time series, which has [Job.Naive] instead.
func (j *Job) Baselines() []*dataset.Baseline {
	switch {
	case j.Data == nil || j.Naive() != nil:
		return nil
	case j.Data.Baseline != nil:
		return []*dataset.Baseline{j.Data.Baseline}
	}
	return j.Data.Baselines
}

// BaselineMetrics returns the scores of [Job.Baselines] on the held-out records, keyed by the names of the job's
// metrics.
func (j *Job) BaselineMetrics() map[string]float64 {
	all := map[string]float64{}
	for _, b := range j.Baselines() {
		for _, o := range j.Plan.Outputs() {
			name := strings.TrimPrefix(o.Name+"/"+b.Metric, "/")
			if (b.Target == "" || b.Target == o.Target.Name) && (j.Test != nil || j.Validation != nil) && slices.Contains(j.Plan.MetricNames(), name) {
				all[name] = b.Value
			}
		}
	}
	// JSON cannot represent NaN or infinity.
	maps.DeleteFunc(all, func(_ string, v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	return all
}

// Naive returns the metrics of the naive forecast for a time series. It uses the test records if the job has any, then
// the validation records, and then the training records. It returns nil for other kinds of data.
func (j *Job) Naive() map[string]float64 {
	for _, s := range []*Split{j.Test, j.Validation} {
		if s != nil {
			return s.Manifest.Naive
		}
	}
	return j.Train.Manifest.Naive
}

// FitOutline builds a job's network from manifests that describe its data, without reading the records. Workers call it
// with the manifests that [New] computed.
//
// It does not keep the initial weights in memory. If the job states the checksum of a weight file, FitOutline reads
// only that file's header, and [Job.WithWeights] verifies the checksum later.
func FitOutline(resolved job.Resolved, root string, data dataset.Manifests) (*Job, error) {
	return refit(resolved, root, data, (*Job).outlineShapes)
}

func refit(resolved job.Resolved, root string, data dataset.Manifests, start func(*Job) error) (*Job, error) {
	spec := resolved.Spec()
	tokenizers, err := spec.Data.LoadTokenizers(root, data.Train.Fit.Tokenizers)
	if err != nil {
		return nil, spec.Explain(err)
	}
	for _, m := range []*shard.Manifest{data.Train, data.Test, data.Validation} {
		if m != nil && tokenizers != nil {
			m.Fit.Tokenizers = tokenizers
		}
	}
	j, err := fit(spec, root, data)
	if err == nil {
		err = start(j)
	}
	if err != nil {
		return nil, err
	}
	old, err := startmodel.Read(spec, root)
	if err != nil {
		return nil, spec.Explain(nn.Error{Path: "start.weights", Msg: err.Error()})
	}
	j.isolate(old)
	return j, nil
}

// fit builds the samplers and the network of a job from the manifests of its data. Unlike Fit, it reads no files, so
// the network has no initial weights yet.
func fit(spec *job.Spec, root string, data dataset.Manifests) (*Job, error) {
	j := &Job{Spec: spec, Root: root}
	sampler, err := trainingSampler(spec, data.Train)
	if err != nil {
		return nil, spec.Explain(err)
	}
	if spec.ShuffleInLane {
		sampler.KeepLanes()
	}
	if err := moveToStart(spec, sampler); err != nil {
		return nil, spec.Explain(err)
	}
	j.Train = &Split{data.Train, sampler}
	if err := j.addRefit(); err != nil {
		return nil, err
	}
	for _, s := range []struct {
		m  *shard.Manifest
		to **Split
	}{{data.Test, &j.Test}, {data.Validation, &j.Validation}} {
		if s.m == nil {
			continue
		}
		if sampler, err = shard.Sequential(s.m, spec.Lanes, spec.GlobalBatch); err != nil {
			return nil, spec.Explain(err)
		}
		*s.to = &Split{s.m, sampler}
	}
	if j.Inference, err = spec.CheckInput(dataset.InputOf(data.Train), j.StepsPerEpoch()); err != nil {
		return nil, err
	}
	if err := j.checkBatchLoss(); err != nil {
		return nil, spec.Explain(err)
	}
	j.Plan = j.shortened(data)
	return j, nil
}

// shortened returns a network plan that is sized for the longest text in the data, rather than for the configured
// maximum length. This saves memory, because the maximum is often ten times longer and a worker's memory grows with it.
// Both plans give the same training result.
func (j *Job) shortened(data dataset.Manifests) *nn.Plan {
	variable := map[string]bool{}
	for _, f := range data.Train.Input.Features {
		if f.Variable {
			variable[f.Name] = true
		}
	}
	// If a client sends the batches, the data here is only a sample, and later records may be longer.
	if len(variable) == 0 || j.Spec.FeedSteps > 0 {
		return j.Inference
	}
	in := dataset.InputOf(data.Train)
	shorten := func(input string, shape *[]int) {
		if variable[input] {
			*shape = append([]int{max(data.Longest(input), 1)}, (*shape)[1:]...)
		}
	}
	for i := range in.Features {
		shorten(in.Features[i].Name, &in.Features[i].Shape)
	}
	in.Targets = in.AllTargets()
	for i := range in.Targets {
		shorten(in.Targets[i].Along, &in.Targets[i].Shape)
	}
	plan, err := j.Spec.CheckInput(in, j.StepsPerEpoch())
	// One of the job's own layers depends on the sequence length, so the length cannot be reduced.
	if err != nil || plan.Parameters() != j.Inference.Parameters() {
		return j.Inference
	}
	return plan
}

// Splits yields the job's training, validation and test splits, skipping any that it does not have. Job.Refit is not
// included.
func (j *Job) Splits() iter.Seq2[shard.Split, *Split] {
	return func(yield func(shard.Split, *Split) bool) {
		_ = yield(shard.Train, j.Train) &&
			(j.Validation == nil || yield(shard.Validation, j.Validation)) &&
			(j.Test == nil || yield(shard.Test, j.Test))
	}
}

// StepsPerEpoch returns the number of steps of one pass over the training records.
func (j *Job) StepsPerEpoch() int { return j.Train.Dealer.StepsPerEpoch() }

// Length returns how many steps and epochs the job has; the last epoch may be cut short.
func (j *Job) Length() (steps, epochs int) { return j.Spec.Length(j.StepsPerEpoch()) }
