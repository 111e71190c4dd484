package jobfile

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// LocalFiles returns the paths of all files of a job on this machine: without its data if they
// are a named dataset of the cluster.
func LocalFiles(ctx context.Context, spec *job.Spec, root string) ([]string, error) {
	if spec.Data.Name != "" {
		start, err := weights.Files(&spec.Start, root)
		return start, spec.Explain(err)
	}
	data, err := spec.Data.FilesBelow(ctx, root)
	if err != nil {
		return nil, spec.Explain(err)
	}
	start, err := weights.Files(&spec.Start, root)
	return append(data, start...), spec.Explain(err)
}
