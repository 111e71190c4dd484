package prepare

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// LocalFiles lists the job's input files on this machine: its data and its initial weights. The data is left out if it
// is a named dataset, which is stored on the cluster.
func LocalFiles(ctx context.Context, spec *job.Spec, root string) (*inventory.Listing, error) {
	files, err := DataFiles(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	start, err := weights.Files(&spec.Start, root)
	files.Add(inventory.Use{Field: "start"}, start...)
	return files, spec.Explain(err)
}

// DataFiles is like [LocalFiles], but leaves out the initial weights.
func DataFiles(ctx context.Context, spec *job.Spec, root string) (*inventory.Listing, error) {
	files := new(inventory.Listing)
	if spec.Data.Name != "" {
		return files, nil
	}
	for field, name := range spec.Data.Fields() {
		paths, err := spec.Data.FilesOf(ctx, root, field, name)
		if err != nil {
			return nil, spec.Explain(err)
		}
		files.Add(inventory.Use{Field: field}, paths...)
	}
	return files, nil
}
