package model

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Evaluation holds the loss and metrics of a model on records whose targets are known. The metrics describe the
// classes and labels that the model predicts, so they depend on its decision thresholds.
type Evaluation struct {
	Records int64
	// Skipped lists the records in the files that were not evaluated, by reason.
	Skipped []dataset.Skipped
	// Warnings reports the first values that are unlike anything in the training set.
	Warnings []dataset.Warning
	Loss     float64
	// Metrics maps the names of the job's metrics, and of the values that its training recipe reports, to their values.
	Metrics map[string]float64
	// Naive holds the metrics of a simple baseline, for comparison. For a time series, the baseline repeats the
	// target's last value. For a recommender, it recommends the most popular items.
	Naive map[string]float64
	// Confusion is the confusion matrix. It is nil unless the model is a classifier with at most 1000 classes.
	Confusion *nn.Confusion
	// Labels holds the results for each label. It is nil unless the model is a multi-label classifier.
	Labels *LabelReport
}

// EvaluateFiles evaluates the model on labeled records, in files with the same format as the training data. Paths are
// relative to the working directory.
func (m *Model) EvaluateFiles(ctx context.Context, files Files) (e *Evaluation, err error) {
	m = cmp.Or(m.pairs, m)
	set, err := dataset.OpenLabelled(ctx, m.parts.Job.Data, files, m.parts.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, set.Close()) }()
	return m.EvaluateSet(ctx, set)
}

// EvaluateSet evaluates the model on a set of records that are encoded like its training data. The results are
// bit-identical to those that training reports for the same records.
//
// EvaluateSet is intended only for use within this module. Other programs call [Model.EvaluateFiles].
func (m *Model) EvaluateSet(ctx context.Context, set *dataset.Set) (*Evaluation, error) {
	m = cmp.Or(m.pairs, m)
	spec := m.parts.Job
	sampler, err := shard.Sequential(set.Manifest(), spec.Lanes, spec.GlobalBatch)
	if err != nil {
		return nil, err
	}
	lanes := make([]int, spec.Lanes)
	for i := range lanes {
		lanes[i] = i
	}
	loader := set.Loader(ctx, sampler, lanes, 0, 0, 2)
	defer loader.Close()
	e := &Evaluation{Records: set.Manifest().Records, Skipped: set.Skipped(), Warnings: set.Warnings(), Naive: set.Manifest().Naive}
	err = m.withExecutor(set.Manifest(), sampler.MaxLaneCount(), func(exec *nn.Executor) error {
		v := nn.NewEvaluator(exec)
		e.Confusion = v.CountClasses()
		decisions := m.heads[0].decisions()
		v.Decide(decisions)
		for {
			b, err := loader.Next(ctx)
			if errors.Is(err, io.EOF) {
				e.Labels = newLabelReport(m.Labels(), decisions.Labels)
				e.Loss, e.Metrics, err = m.results(v)
				return err
			}
			if err == nil {
				err = v.Add(b)
			}
			if err != nil {
				return err
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return e, nil
}

// evaluatedTokens is the approximate number of tokens per forward pass when a language model is evaluated. It affects
// speed and memory use, but not the results.
const evaluatedTokens = 256

// withExecutor calls f with an executor that is large enough to evaluate the split with the given manifest. Each batch
// is divided into a fixed number of micro-batches (lanes), and perLane is the maximum number of records in one of them.
func (m *Model) withExecutor(data *shard.Manifest, perLane int, f func(*nn.Executor) error) error {
	lanes := m.parts.Job.Lanes
	if _, language := m.parts.Job.Data.Options.(*dataset.Language); !language {
		return m.pool.run(perLane*lanes, lanes, f)
	}
	longest := dataset.Manifests{Train: data}.Longest(dataset.LanguageInput)
	params, err := m.pool.params.WithLength(longest)
	if err != nil { // A custom layer of the job depends on the sequence length, so keep the full length.
		return m.pool.run(perLane, lanes, f)
	}
	return m.pool.lend(func(r *runner) error {
		exec, err := nn.NewExecutor(r.engine, params, max(perLane, evaluatedTokens/longest), lanes)
		if err != nil {
			return err
		}
		return f(exec)
	})
}

// results returns the final loss of an evaluation, and its metrics by name.
func (m *Model) results(v *nn.Evaluator) (loss float64, byName map[string]float64, err error) {
	// Evaluator.Stats prepares the totals that Evaluator.Result then reads. In a cluster, the totals must be summed
	// over all workers between the two calls, but there is only one worker here.
	v.Stats()
	loss, metrics, err := v.Result()
	if err != nil {
		return 0, nil, err
	}
	byName = make(map[string]float64, len(metrics))
	for i, name := range m.parts.Plan.MetricNames() {
		byName[name] = metrics[i]
	}
	return loss, byName, nil
}
