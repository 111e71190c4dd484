package intake

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/manifests"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// LostShards describes shards of a queued job that workers have decoded and then lost.
type LostShards struct {
	Names map[string]bool
	// Spec is the canonical text of the job. Train, Test and Validation are the encoded manifests of its splits.
	Spec, Train, Test, Validation []byte
	Root                          string
	Files                         Files
	// Cache is the data cache directory, and Threads is the number of decoding threads.
	Cache   string
	Threads int
}

// Remake decodes lost shards again from the job's data files, and writes them to the cache.
func (in *Intake) Remake(ctx context.Context, lost LostShards) error {
	_, err := remakeTask(in.reader).Call(ctx, in.long, lost)
	return err
}

func remakeTask(reader job.Reader) child.Task[LostShards, bool] {
	return child.Task[LostShards, bool]{Name: "remake", Do: func(ctx context.Context, lost LostShards) (bool, error) {
		return true, lost.remake(ctx, reader)
	}}
}

func (l LostShards) remake(ctx context.Context, reader job.Reader) (err error) {
	reader.Decoding = dataset.Decoding{Cache: l.Cache, Threads: l.Threads}
	if reader.Scope, err = l.Files.scope(l.Cache); err != nil {
		return err
	}
	spec, err := reader.Decode("job", l.Spec, nil)
	if err != nil {
		return err
	}
	splits, err := manifests.Decode(l.Train, l.Test, l.Validation)
	if err != nil {
		return err
	}

	for _, m := range append(splits, splits[0].All()) {
		if m != nil && err == nil {
			err = dataset.RemakeShards(ctx, spec.Data, l.Root, m, l.Names)
		}
	}
	return err
}
