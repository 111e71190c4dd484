// Package prepare makes a job ready to train: it connects the job file with the data,
// the network and the weights to start from.
//
// # Who calls it
//
//	New   submit and lockstep validate: reads every record of the data files, for
//	      checksums and normalisation, and describes them in manifests
//	Fit   workers: takes those manifests, which travel with the job
//
// Both end in the same plan, so what a coordinator accepted, workers can train.
// Errors that concern the job file are job.Problems, with line and column.
//
// # Cost
//
// New takes as long as reading the data. Fit takes milliseconds, and as long as
// reading the file of weights if the job names one.
package prepare

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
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
	// Plan is the network, with the weights that it starts from.
	Plan *nn.Plan
	// Start says which tensors start from a file; nil if the job names none.
	Start *weights.Report
	// Data says what New read; nil from Fit.
	Data *dataset.Summary
}

// Split is one part of a job's data.
type Split struct {
	Manifest *shard.Manifest
	Dealer   *shard.Dealer
}

// New reads the data of a job, and fits the job to them.
func New(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	old, err := weights.OriginOf(&spec.Start, root)
	if err != nil {
		return nil, spec.Explain(err)
	}
	var own int // classes of the data alone
	data, seen, err := dataset.Inspect(ctx, spec.Data, root, func(m *shard.Manifest) error {
		own = len(m.ClassNames())
		return continueFrom(spec, old, m)
	})
	if err != nil {
		return nil, spec.Explain(err)
	}
	j, err := Fit(spec, root, data)
	if err != nil {
		return nil, explainClasses(spec, old, own, data.Train.ClassNames(), err)
	}
	if err := j.checkTargets(ctx); err != nil {
		return nil, err
	}
	j.Data = seen
	return j, nil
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
	j := &Job{Spec: spec, Root: root}
	dealer, err := shard.NewDealer(data.Train, spec.Seed, spec.Lanes, spec.GlobalBatch)
	if err != nil {
		return nil, spec.Explain(err)
	}
	j.Train = &Split{data.Train, dealer}
	for _, s := range []struct {
		m  *shard.Manifest
		to **Split
	}{{data.Test, &j.Test}, {data.Validation, &j.Validation}} {
		if s.m == nil {
			continue
		}
		if dealer, err = shard.Sequential(s.m, spec.Lanes, spec.GlobalBatch); err != nil {
			return nil, spec.Explain(err)
		}
		*s.to = &Split{s.m, dealer}
	}
	plan, err := spec.CheckInput(dataset.InputOf(data.Train), j.StepsPerEpoch())
	if err != nil {
		return nil, err
	}
	if j.Plan, j.Start, err = weights.Load(&spec.Start, root, plan, data.Train); err != nil {
		return nil, spec.Explain(err)
	}
	return j, nil
}

// Rows returns the number of records that a worker with the given lanes computes at once.
func (j *Job) Rows(lanes int) int {
	most := 0
	for _, s := range []*Split{j.Train, j.Test, j.Validation} {
		if s != nil {
			most = max(most, s.Dealer.MaxLaneCount())
		}
	}
	return j.Spec.Workers.Rows(most, lanes)
}

// Memory estimates the bytes that a worker with the given number of lanes needs, besides the data.
func (j *Job) Memory(lanes int) float64 { return j.Plan.Memory(j.Rows(lanes), lanes) }

// StepsPerEpoch returns the number of steps of one pass over the training records.
func (j *Job) StepsPerEpoch() int { return j.Train.Dealer.StepsPerEpoch() }

// Length returns how many steps and epochs the job has; the last epoch may be cut short.
func (j *Job) Length() (steps, epochs int) { return j.Spec.Length(j.StepsPerEpoch()) }
