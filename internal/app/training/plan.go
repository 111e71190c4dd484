package training

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// errSeen ends a watch after its first answer.
var errSeen = errors.New("the job was seen")

// planned returns a submitted job as its loader must feed it, and reports its plan if it has one.
func (t *Training) planned(ctx context.Context, c *runner.Conn, id string, spec *job.Spec) (*job.Spec, error) {
	if spec.Scale == nil || spec.FeedSteps == 0 && t.Planned == nil {
		return spec, nil
	}

	var queued *pb.Job
	err := c.Watch(ctx, id, func(m *pb.WatchResponse) error { // unlike Job, it waits for a cluster that has stopped answering
		queued = m.GetJob()
		return errSeen
	})
	if errors.Is(err, errSeen) {
		spec, err = t.File.Reader.Decode(id, queued.GetSpecYaml(), nil)
	}
	if err != nil {
		return nil, fmt.Errorf("read the plan of job %s: %w", id, err)
	}

	if t.Planned != nil {
		t.Planned(spec, int(queued.GetStepsPerEpoch()))
	}
	return spec, nil
}
