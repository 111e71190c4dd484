// Package prepare makes a job ready to train: it connects the job file with the data,
// the network and the weights to start from.
//
// # Who calls it
//
//	New   reads every record of the data files, for
//	      checksums and normalization, and describes them in manifests
//	Fit   workers: takes those manifests, which travel with the job
//
// Outline and FitOutline do the same without holding the weights to start from. Coordinators and the
// commands that only check a job use them, and workers until they know that the job fits their memory.
//
// # Resolving
//
// A job with pretrained models leaves most settings open. Pin downloads the models and fills in
// what follows from their files. New pins, and then fills in what depends on the data. The
// result, Job.Spec, is a complete job that gives the same bits when it is run again. For "model: auto", New
// begins with Complete, which chooses the model from the data.
//
// A job with the field scale is first resolved as for one machine, and then planned for its cluster.
//
// A job that starts from a model of lockstep inherits from it what it leaves open. Pin does that too.
//
// New and Fit end in the same plan, so what a coordinator accepted, workers can train.
// Errors that concern the job file are job.Problems, with line and column.
//
// # Cost
//
// New takes as long as reading the data. Fit takes milliseconds, and as long as
// reading the file of weights if the job names one.
package prepare

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// Job is a job whose network fits its data.
type Job struct {
	Spec *job.Spec
	// Root is the directory that the job's relative paths start from.
	Root string
	// Train are the training records, shuffled anew each epoch.
	Train *Split
	// Test and Validation are the records that the model is evaluated on, in their order;
	// nil if the job has none.
	Test, Validation *Split
	// Refit are the records of data.refit, shuffled anew in each pass; nil if the job has none.
	Refit *Split
	// Plan is the network, with the weights that it starts from.
	Plan *nn.Plan
	// Inference is the same network for new records. Plan has room for the job's own texts only.
	Inference *nn.Plan
	// Start says which tensors start from a file; nil if the job names none.
	Start *weights.Report
	// FairStart means that the evaluation of the start weights can be compared with those of the epochs.
	// It is false if the evaluated records were drawn from data that may have changed: the start has then seen most of them.
	FairStart bool
	// Data says what New read; nil from Fit.
	Data *dataset.Summary
	// Table has the inferred columns if New completed an automatic job for a table; otherwise nil.
	Table *profile.Table

	folders  *folderCheck    // nil from Fit
	planned  resolve.Scaling // zero unless Resolve has planned the job for a cluster
	isolated [3]shard.Split  // see Isolated; an array, so that a Job stays comparable

	resolution // zero from Fit
}

// resolution makes a Job a resolve.Resolved, without an exported field or method.
type resolution = resolve.Resolution

// Split is one part of a job's data.
type Split struct {
	Manifest *shard.Manifest
	Dealer   *shard.Sampler
}

// New reads the data of a job, and fits the job to them. An automatic job, or one with pretrained
// models, is resolved first, so use Job.Spec afterwards.
func New(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	return build(ctx, spec, root, (*Job).loadWeights)
}

// Outline is New for callers that do not compute. It checks the weights to start from, but does not
// keep them in memory: the plans cannot compute before WithWeights.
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

// Baselines returns the results of trivial predictions of the targets. A series has Naive instead.
func (j *Job) Baselines() []*dataset.Baseline {
	switch {
	case j.Data == nil || j.Naive() != nil:
		return nil
	case j.Data.Baseline != nil:
		return []*dataset.Baseline{j.Data.Baseline}
	}
	return j.Data.Baselines
}

// BaselineMetrics returns the results of Baselines on held-out records, by the names of the job's metrics.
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
	maps.DeleteFunc(all, func(_ string, v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }) // JSON cannot hold them
	return all
}

// Naive returns metrics of the naive forecast of a series on the test records, or else on the
// validation or training records. It is nil for other data.
func (j *Job) Naive() map[string]float64 {
	for _, s := range []*Split{j.Test, j.Validation} {
		if s != nil {
			return s.Manifest.Naive
		}
	}
	return j.Train.Manifest.Naive
}

// Fit fits a job to the data that manifests describe.
func Fit(spec *job.Spec, root string, data dataset.Manifests) (*Job, error) {
	return refit(spec, root, data, (*Job).loadWeights)
}

// FitOutline is Fit without keeping the weights in memory, as in Outline. Of files whose checksums the job
// states, it reads only the headers; WithWeights verifies them.
func FitOutline(spec *job.Spec, root string, data dataset.Manifests) (*Job, error) {
	return refit(spec, root, data, (*Job).outlineShapes)
}

func refit(spec *job.Spec, root string, data dataset.Manifests, start func(*Job) error) (*Job, error) {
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

// fit is Fit without reading any file.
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

// shortened returns the plan for the longest text that the data has. The maximum length is often
// ten times that, and a worker's memory grows with it. The result does not.
func (j *Job) shortened(data dataset.Manifests) *nn.Plan {
	variable := map[string]bool{}
	for _, f := range data.Train.Input.Features {
		if f.Variable {
			variable[f.Name] = true
		}
	}
	if len(variable) == 0 || j.Spec.FeedSteps > 0 { // fed records may be longer than the sample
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
	if err != nil || plan.Parameters() != j.Inference.Parameters() { // a layer of the job's own depends on the length
		return j.Inference
	}
	return plan
}

// Splits yields the splits that the job has. Refit is not one of them.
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
