package model

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Evaluation holds the loss and metrics of a model on records whose targets are known.
type Evaluation struct {
	Records int64
	// Skipped lists what EvaluateFiles left out of the files.
	Skipped []dataset.Skipped
	// Warnings name the first values that the training set has nothing like.
	Warnings []dataset.Warning
	Loss     float64
	// Metrics are those of the job, and the numbers of its recipe, by name.
	Metrics map[string]float64
	// Naive has, for a series, metrics of the forecast that the target stays as it was last.
	Naive map[string]float64
	// Confusion counts which classes were taken for which; nil if the model does not
	// predict one of at most 1000 classes.
	Confusion *nn.Confusion
}

// EvaluateFiles measures the model on new records with their targets, in files of the format
// of the training data. Paths are relative to the working directory.
func (m *Model) EvaluateFiles(ctx context.Context, files dataset.Files) (e *Evaluation, err error) {
	m = cmp.Or(m.pairs, m)
	set, err := dataset.OpenLabelled(ctx, m.parts.Job.Data, files, m.parts.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, set.Close()) }()
	return m.EvaluateSet(ctx, set)
}

// EvaluateSet measures the model on a set of records that are encoded as its training data.
// The numbers are, bit for bit, those that training reports for the same records.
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
		for {
			b, err := loader.Next(ctx)
			if errors.Is(err, io.EOF) {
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

// evaluatedTokens is about the number of tokens that a language model is evaluated on at once. It
// changes speed and memory only.
const evaluatedTokens = 256

// withExecutor calls f with an executor for the batches of a split, whose lanes have at most perLane records.
func (m *Model) withExecutor(data *shard.Manifest, perLane int, f func(*nn.Executor) error) error {
	lanes := m.parts.Job.Lanes
	if _, language := m.parts.Job.Data.Options.(*dataset.Language); !language {
		return m.pool.run(perLane*lanes, lanes, f)
	}
	longest := dataset.Manifests{Train: data}.Longest(dataset.LanguageInput)
	params, err := m.pool.params.WithLength(longest)
	if err != nil { // a layer of the job's own depends on the length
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

// results returns the loss and the metrics, by name, of an evaluation.
func (m *Model) results(v *nn.Evaluator) (loss float64, byName map[string]float64, err error) {
	v.Stats() // of one rank, so already the sum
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
