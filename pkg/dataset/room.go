package dataset

import (
	"context"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
)

// ShardBytes estimates the size of a dataset's shards before any file is read, from the number of its data files and
// their total size. An archive counts as its members, if those are known. The estimate errs low, since it is a reason to
// refuse a job, and is 0 if the files say too little, as those of a table do: see TableBytes.
func (s Spec) ShardBytes(files, bytes int64) int64 {
	estimate := s.hooks().ShardBytes
	for _, f := range []Files{s.Train, s.Test, s.Validation} {
		if estimate == nil || f.Skip > 0 || f.Take > 0 {
			return 0
		}
	}
	return estimate(files, bytes)
}

// TableBytes returns a low estimate of the size of the shards that the training files of format csv make, or 0: four bytes
// for each column that is not ignored, so complete an automatic job first. It counts the rows of CSV, TSV and Parquet files,
// and parses only the first ones, unless the job skips rows with missing values.
func TableBytes(ctx context.Context, spec Spec, root string) (int64, error) {
	o, ok := spec.Options.(*CSV)
	if !ok || spec.Train.Skip > 0 || spec.Train.Take > 0 {
		return 0, nil
	}
	train, _, _ := spec.splits()
	n, err := tables.EstimateBytes(ctx, *o, spec.env(root), train)
	return n, core.Public(err)
}
