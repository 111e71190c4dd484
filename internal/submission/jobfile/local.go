package jobfile

import (
	"context"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// LocalFiles lists the job's input files on this machine: its data and its initial weights. The data is left out if it
// is a named dataset, which is stored on the cluster.
func LocalFiles(ctx context.Context, spec *job.Spec, root string) (*inventory.Listing, error) {
	files, err := dataFiles(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	start, err := weights.Files(&spec.Start, root)
	files.Add(inventory.Use{Field: "start"}, start...)
	return files, spec.Explain(err)
}

func dataFiles(ctx context.Context, spec *job.Spec, root string) (*inventory.Listing, error) {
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

// Hash returns the size and SHA-256 of each listed file. It shows a progress bar while it reads them.
func Hash(ctx context.Context, files *inventory.Listing, out io.Writer) ([]blobstore.File, error) {
	t := display.NewTransfer(out, "")
	defer t.End()
	show := t.Of(len(files.Files))
	return blobstore.HashFiles(ctx, files.Paths(), func(done, all int64) {
		show("reading", done, all)
		progress.Report(ctx, "reading the data", done, all)
	})
}
