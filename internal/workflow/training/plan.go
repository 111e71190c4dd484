package training

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// errSeen is returned from a Watch callback to stop watching after the first update.
var errSeen = errors.New("the job was seen")

// planned fetches the job from the cluster with all defaults filled in, and passes it to the Planned callback. This is
// needed if the job has a scale section, because the cluster then chooses settings for the given machines, and the data
// loader must follow them. A job without that section is returned unchanged.
func (t *Training) planned(ctx context.Context, c *runner.Conn, id string, spec *job.Spec) (*job.Spec, error) {
	if spec.Scale == nil || spec.FeedSteps == 0 && t.Planned == nil {
		return spec, nil
	}

	var queued *pb.Job
	// Use Watch instead of Job, because Watch waits through a cluster outage.
	err := c.Watch(ctx, id, func(m *pb.WatchResponse) error {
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
