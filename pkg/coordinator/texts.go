package coordinator

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Large job files and manifests, together called texts, are kept in the file store instead of the replicated state. See
// cluster.Texts.

// textTimeout is how long an RPC waits for a large job file or manifest that must be fetched from another coordinator.
const textTimeout = 5 * time.Second

// addSpec loads a job's YAML file and puts it into the SpecYaml field of the message for users. If the file cannot be
// read, addSpec adds a warning to the message instead.
func (c *Coordinator) addSpec(ctx context.Context, job *pb.Job, j *cluster.Job) {
	ctx, cancel := context.WithTimeout(ctx, textTimeout)
	defer cancel()
	var err error
	if job.SpecYaml, err = c.files.Text(ctx, j.Spec, j.Texts.Spec); err != nil {
		job.Warnings = append(job.Warnings, err.Error())
	} else if len(job.SpecYaml) == 0 && j.Abridged() {
		job.Warnings = append(job.Warnings, "this job was recovered from a worker, but its job file was too large to be recovered with it; `lockstep verify --show` reads the job file from the model")
	}
}
