package runner

import (
	"bytes"

	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// SpecCache decodes the job file of a watched job once, because a large one takes seconds.
type SpecCache struct {
	Reader job.Reader

	text []byte
	spec *job.Spec
}

// Spec returns the job file of j, or nil if it takes another program to read it.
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

// TotalSteps returns the number of steps of the job with its refit, or 0 if it is not known yet. It reads the
// job file, which may limit the steps.
func (c *SpecCache) TotalSteps(j *pb.Job) int64 {
	if n := RefitSteps(j); n > 0 {
		return lastEpoch(j).GetGlobalStep() + n
	}
	total := int64(j.GetEpochs()) * j.GetStepsPerEpoch()
	spec := c.Spec(j)
	if spec == nil || j.GetStepsPerEpoch() == 0 {
		return total // another version wrote the job file; the epochs give a good estimate
	}
	steps, _ := spec.Length(int(j.GetStepsPerEpoch()))
	if spec.Data.Refit {
		steps *= 2
	}
	return int64(steps)
}
