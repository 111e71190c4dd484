package jobfile

import (
	"context"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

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
