package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Fit builds the network of a job for the shapes in the data's manifests, without reading any file. Package prepare
// provides the implementation.
type Fit func(*job.Spec, dataset.Manifests) (*Fitted, error)

// Fitted is a job whose network has been built for its data. It also holds the facts about the network and the data
// that are needed to choose the job's default settings.
type Fitted struct {
	Spec    *job.Spec
	Plan    *nn.Plan
	Data    dataset.Manifests
	Sampler *shard.Sampler // samples the training records
	Estimates
	// FeatureBytes is the size of the frozen layers' outputs, summed over all records that are read in every epoch.
	FeatureBytes int64
	// CanScale is true if the job is a classifier that supports temperature scaling.
	CanScale bool
	// MeanLengths maps each variable-length input to its mean sequence length.
	MeanLengths map[string]float64
	// Uneven is true if the training records differ in length.
	Uneven bool
	// PlannedRows returns the number of records that a worker with the given lanes computes at once, if the job is
	// planned for the given cluster and the worker has the given bytes of memory.
	PlannedRows func(cluster job.Scale, lanes int, bytes float64) int
	// Fit builds the network for a modified copy of the job, so that alternative settings can be compared.
	Fit Fit
}

// Estimates provides the estimated cost and memory use of a job. prepare.Job implements it.
type Estimates interface {
	Cost() cost.Job
	MinMemory(lanes int) float64
	Setup() (seconds, bytes float64)
}

func (r *resolver) fitted() (*Fitted, error) { return r.fit(r.spec, r.data) }

// variant applies the pending changes in a draft to the job, and builds the resulting job's network for the same data.
func (j *Fitted) variant(d *draft.Draft) (*Fitted, error) {
	spec, err := d.Apply()
	if err != nil {
		return nil, err
	}
	return j.Fit(spec, j.Data)
}

// StepsPerEpoch returns the number of steps of one pass over the training records.
func (j *Fitted) StepsPerEpoch() int { return j.Sampler.StepsPerEpoch() }

// Length returns how many steps and epochs the job has.
func (j *Fitted) Length() (steps, epochs int) { return j.Spec.Length(j.StepsPerEpoch()) }
