package runner

import (
	"bytes"

	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// SpecCache caches the decoded settings of a job that is being watched, because decoding a large job file takes
// seconds.
type SpecCache struct {
	Reader job.Reader

	text []byte
	spec *job.Spec
}

// Spec returns the job's decoded settings. It returns nil if this program cannot decode them, for example because the
// job uses custom layers.
func (c *SpecCache) Spec(j *pb.Job) *job.Spec {
	if bytes.Equal(c.text, j.GetSpecYaml()) {
		return c.spec
	}

	c.text, c.spec = j.GetSpecYaml(), nil
	if spec, err := c.Reader.Decode(j.GetName(), c.text, nil); err == nil {
		c.spec = spec
	}
	return c.spec
}

// TotalSteps returns the total number of steps that the job will run, including a refit on all records. It returns 0 if
// that number is not known yet. It decodes the job's settings, because they may limit the number of steps.
func (c *SpecCache) TotalSteps(j *pb.Job) int64 {
	if n := RefitSteps(j); n > 0 {
		return lastEpoch(j).GetGlobalStep() + n
	}
	total := int64(j.GetEpochs()) * j.GetStepsPerEpoch()
	spec := c.Spec(j)
	if spec == nil || j.GetStepsPerEpoch() == 0 {
		// The job cannot be decoded if another release wrote it. The number of epochs still gives a good estimate.
		return total
	}
	steps, _ := spec.Length(int(j.GetStepsPerEpoch()))
	if spec.Data.Refit {
		steps *= 2
	}
	return int64(steps)
}
