package jobcheck

import (
	"context"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Remake implements the RPC KeptShards.Remake, on any coordinator. Calls run one at a time, because a loss makes many
// workers ask at once, and the first call usually makes the shards of the others too.
func (c *Checker) Remake(ctx context.Context, r *pb.RemakeRequest) (*pb.RemakeResponse, error) {
	select {
	case c.remaking <- struct{}{}:
		defer func() { <-c.remaking }()
	case <-ctx.Done():
		return nil, c.Status(ctx.Err())
	}

	ctx, cancel := progress.WithStallTimeout(ctx, c.SubmitTimeout)
	defer cancel()
	j, err := c.State.Clone().ByKey(r.JobKey)
	if err != nil {
		return nil, c.Status(err)
	}
	lost, err := c.Files.LostWith(ctx, j, r.Sha256, r.Upcoming)
	if err != nil || len(lost) == 0 {
		return &pb.RemakeResponse{}, c.Status(err)
	}

	c.Log.Info("decoding lost shards again", zap.String("job", j.ID), zap.Int("shards", len(lost)))
	if err := c.remake(ctx, j, lost); err != nil {
		c.Log.Warn("cannot rebuild the lost shards of a job's dataset", zap.String("job", j.ID), zap.Error(err))
		return nil, c.Status(err)
	}
	return &pb.RemakeResponse{}, nil
}

// remake decodes shards from the job's data files, and adds them to the blob store, from which workers fetch them.
func (c *Checker) remake(ctx context.Context, j *cluster.Job, lost []blobstore.File) error {
	j, err := c.Files.LoadJob(ctx, j)
	if err != nil {
		return err
	}
	// The owner's right to read local files was checked when the job was submitted. Only the shards with the checksums
	// of that time are served, so no other file can leak.
	task := intake.LostShards{Names: map[string]bool{}, Spec: j.Spec, Train: j.TrainManifest, Test: j.TestManifest, Validation: j.ValidationManifest,
		Root: j.DataRoot, Files: c.LocalFiles(secure.Admin), Cache: c.Cache, Threads: c.Threads}

	// The cache may still have shards from a repair that was interrupted, or whose copies have been evicted.
	defer c.Files.Preparing()()
	cache := datacache.Dir(c.Cache)
	for _, f := range lost {
		if name := []string{f.SHA256}; cache.DropDamaged(ctx, name) || !cache.HasShards(name) {
			task.Names[f.SHA256] = true
		}
	}

	if blobstore.IsID(j.DataRoot) {
		if err := c.Files.Fetch(ctx, j.DataRoot, 0); err != nil {
			return err
		}
		tree, err := c.Files.Blobs.Open(ctx, j.DataRoot)
		if err != nil {
			return err
		}
		defer tree.Close() // Ignore the error: the tree contains only links to the files.
		task.Root, task.Files = tree.Root, intake.Files{Tree: tree.Dir(), List: tree.List}
	}

	if err := c.Intake.Remake(ctx, task); err != nil {
		// A damaged file may be the cause. It is dropped now, so that the next call fetches an intact copy.
		if blobstore.IsID(j.DataRoot) {
			c.Files.Blobs.VerifyList(ctx, j.DataRoot)
		}
		return err
	}
	defer c.Files.Blobs.Hold(lost...)()
	return c.Files.Blobs.AdoptAll(ctx, lost, cache.ShardPath)
}
