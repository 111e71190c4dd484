package dataset

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sealKept completes the manifest and the summary of a split whose shards workers have written already.
func sealKept(seen *Part, t *core.Table, m *shard.Manifest) error {
	const classColumn = 1

	m.Shards = t.Kept.Shards
	for _, fingerprint := range t.Kept.Fingerprints {
		core.NotesOf(seen).Inputs.Add(fingerprint)
	}
	t.Watch(classColumn, t.Columns[classColumn].Mem)
	return m.Validate()
}

// hasShards reports whether each shard is in the cache, or is kept by a worker.
func hasShards(ctx context.Context, dir datacache.Dir, names []string) bool {
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return dir.HasShards([]string{name}) })
	return len(missing) == 0 || offload.AreKept(ctx, missing)
}

// RemakeShards writes some shards of a split of images to Decoding.Cache, after the workers that kept them have lost
// them. It decodes only the images of those shards. It ignores the names that do not belong to m.
func RemakeShards(ctx context.Context, spec Spec, root string, m *shard.Manifest, names map[string]bool) error {
	o, ok := spec.Options.(*Images)
	if !ok {
		return fmt.Errorf("dataset: workers cannot rebuild shards of format %s; this is a bug in lockstep", spec.Format)
	}
	from, err := spec.splitOf(m)
	if err != nil {
		return err
	}
	return core.Public(images.Remake(ctx, o, spec.env(root), from, m, names))
}
