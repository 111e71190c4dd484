package images

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

func findParts(ctx context.Context, e *core.Env, s core.Split) (inventory.PartSet, error) {
	if e.Copied != "" {
		return inventory.PartSet{Under: s.Files.Under}, nil
	}
	set, err := inventory.Parts(ctx, e.Inventory(), s.Files.Path, s.Files.Under, s.Unlabelled)
	return set, core.Public(datafile.Placed(s.Path, s.Files.Path, err))
}

// partFiles implements core.Hooks.Parts, which lists the archives or Parquet files of a split. The result includes the
// archives that will not be read, so that a job on a cluster warns about them too.
func partFiles(ctx context.Context, e *core.Env, s core.Split) (paths []string, err error) {
	set, err := findParts(ctx, e, s)
	if len(set.Names) == 0 {
		return nil, err
	}
	for _, name := range slices.Concat(set.Names, set.Unread) {
		paths = append(paths, e.Resolve(name))
	}
	return paths, nil
}

// partWarnings returns warnings based on the names of a split's archives or Parquet files. The names can show that some
// files are missing, or that they belong to different splits.
func partWarnings(names []string) (all []string) {
	declared := 0
	for _, name := range names {
		count, _ := inventory.Shards(name)
		declared = max(declared, count)
	}

	if len(names) < declared {
		all = append(all, fmt.Sprintf("only %d of the %d shards that the file names indicate are present; download the others", len(names), declared))
	}
	if first, other := inventory.Mixed(names); other != "" {
		all = append(all, fmt.Sprintf("%s and %s are read as one split; if they are different splits, select each with a pattern, such as train-*", first, other))
	}
	return all
}
