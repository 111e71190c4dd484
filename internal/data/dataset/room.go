package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
)

// ShardBytes estimates the total size of a dataset's shards before any file is read, from the number and the total size
// of its data files. If the number of members of an archive is known, the caller should count each member as a file.
//
// The estimate errs on the low side, because it is used to reject jobs. It is 0 if the file sizes are not informative,
// as for tables. Use [TableBytes] for those.
func (s Spec) ShardBytes(files, bytes int64) int64 {
	estimate := s.hooks().ShardBytes
	for _, f := range []Files{s.Train, s.Test, s.Validation} {
		if estimate == nil || f.Skip > 0 || f.Take > 0 {
			return 0
		}
	}
	return estimate(files, bytes)
}

// TableBytes returns a low estimate of the size of the shards for the training files of format csv, or 0 if it cannot
// estimate it. It assumes four bytes per row for each column that is not ignored, so the column types of an automatic
// job must be filled in first.
//
// TableBytes counts the rows of CSV, TSV and Parquet files. It parses only the first rows, unless the job skips rows
// with missing values.
func TableBytes(ctx context.Context, spec Spec, root string) (int64, error) {
	o, ok := spec.Options.(*CSV)
	if !ok || spec.Train.Skip > 0 || spec.Train.Take > 0 {
		return 0, nil
	}
	train, _, _ := spec.splits()
	n, err := tables.EstimateBytes(ctx, *o, spec.env(root), train)
	return n, core.Public(err)
}
