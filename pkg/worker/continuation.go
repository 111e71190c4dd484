package worker

import (
	"context"
	"os"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// prepareContinuing fetches and opens everything that an assigned job needs, like worker.prepare. In addition, it lets
// the job resume from checkpoints of the jobs in Config.ContinueJobs, provided that they were trained on the same data.
func (w *worker) prepareContinuing(ctx context.Context, a *pb.Assignment) (*task, error) {
	var earlier []string
	for _, file := range w.config.ContinueJobs {
		spec, err := os.ReadFile(file)
		if err != nil {
			return nil, local("cannot load the earlier job from which this job continues: %w", err)
		}
		earlier = append(earlier, digestOf(&pb.Assignment{SpecYaml: spec, TrainManifest: a.TrainManifest, TestManifest: a.TestManifest, ValidationManifest: a.ValidationManifest}))
	}
	t, err := w.prepare(ctx, a)
	if err == nil {
		t.earlier = earlier
	}
	return t, err
}
