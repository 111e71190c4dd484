package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Fit fits the network of a job to its data, without reading a file. Package prepare provides it.
type Fit func(*job.Spec, dataset.Manifests) (*Fitted, error)

// Fitted is what the stages need to know of a job whose network fits its data.
type Fitted struct {
	Spec    *job.Spec
	Plan    *nn.Plan
	Data    dataset.Manifests
	Sampler *shard.Sampler // of the training records
	Estimates
	// FeatureBytes is the size of the frozen layers' output for all records that are read in every epoch.
	FeatureBytes int64
	// CanScale means that the job is a classifier that can get a temperature.
	CanScale bool
	// MeanLengths has the mean number of positions of each input of variable length.
	MeanLengths map[string]float64
	// Uneven means that the training records differ in length.
	Uneven bool
	// Fit fits variants of the job.
	Fit Fit
}

// Estimates are those of prepare.Job.
type Estimates interface {
	Cost() cost.Job
	MinMemory(lanes int) float64
}

func (r *resolver) fitted() (*Fitted, error) { return r.fit(r.spec, r.data) }

// variant fits a draft to the same data.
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
