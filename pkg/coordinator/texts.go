package coordinator

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Large job files and manifests are in the file store, not in the state; see cluster.Texts.

// textTimeout is how long an answer to a user waits for texts that only other coordinators have.
const textTimeout = 5 * time.Second

// addSpec gives a job as users see it its job file, or a warning if that cannot be read.
func (c *Coordinator) addSpec(ctx context.Context, job *pb.Job, j *cluster.Job) {
	ctx, cancel := context.WithTimeout(ctx, textTimeout)
	defer cancel()
	var err error
	if job.SpecYaml, err = c.files.Text(ctx, j.Spec, j.Texts.Spec); err != nil {
		job.Warnings = append(job.Warnings, err.Error())
	} else if len(job.SpecYaml) == 0 && j.Abridged() {
		job.Warnings = append(job.Warnings, "a worker has brought this job back without its large job file; `lockstep verify --show` reads that from the model")
	}
}
