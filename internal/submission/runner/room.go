package runner

import (
	"context"
	"fmt"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// packedImages counts the training images of a job whose data includes archives or Parquet files. It returns 0 for
// other jobs.
func packedImages(ctx context.Context, spec *job.Spec, root string, files *inventory.Listing, warn io.Writer) (n int64) {
	if spec.Data.Format != "images" || !files.Has("data.train", filekind.Part) {
		return 0
	}
	display.During(warn, "counting the images", func() {
		// Ignore the error: the leader reports invalid data when the job is submitted.
		n, _ = dataset.CountImages(ctx, spec.Data, root)
	})
	return n
}

// tableBytes estimates how many bytes a job's training table takes once it is encoded as shards. It returns 0 if it
// cannot make an estimate.
func tableBytes(ctx context.Context, spec *job.Spec, root string, warn io.Writer) (n int64) {
	// Skip an automatic job that has not been completed, because it may still ignore any of its columns.
	if spec.Data.Format != "csv" || spec.Data.Name != "" || spec.Auto != nil {
		return 0
	}
	display.During(warn, "counting the rows", func() {
		// Ignore the error: the leader reports invalid data when the job is submitted.
		n, _ = dataset.TableBytes(ctx, spec.Data, root)
	})
	return n
}

// warnOfWholeLanes warns if a large image dataset is not preshuffled. Each worker must then cache all images of its
// lanes (its slices of the batches) at once.
//
// This cannot be a hard check. Only the workers know their cache sizes, and they receive the job only after its data
// has been prepared.
func warnOfWholeLanes(spec *job.Spec, root string, images int64, warn io.Writer) {
	const minCache = 1 << 30 // This is the default of --shard-cache on a small disk.

	if spec.Data.Format != "images" || spec.InOrder || spec.Draws > 1 || spec.FeedSteps > 0 {
		return
	}
	bytes := spec.Data.ShardBytes(images, 0)
	if bytes <= minCache || images <= int64(spec.Lanes)*shard.WindowFor(bytes/images) || resolve.Data(spec, root).Preshuffle != dataset.PreshuffleNever {
		return
	}
	display.Warn(warn, fmt.Sprintf("lockstep: warning: the images take about %s once prepared. The job will fail if a worker's share of "+
		"them does not fit into its --shard-cache. To train with a smaller cache, which changes the model's hash, use %s",
		blobstore.Bytes(bytes), remedy.SetInEdition("preshuffle", true, 11)))
}
