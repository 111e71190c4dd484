package filestore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// Checking a job leaves its shards in the leader's cache of prepared datasets. From there they go into the
// blob stores of a quorum, and then Raft names their list. They stay until no job names them, or until no
// unfinished job does and the space is needed. Shards can be made again from the data files, so a job runs without them too.

// clearPrepared empties the cache of prepared datasets, whose disk the blob store needs. It spares what a running preparation may use.
func (s *Store) clearPrepared() {
	s.clearing.Lock()
	defer s.clearing.Unlock()
	if s.conf.KeepPrepared {
		return
	}

	var err error
	if cache := datacache.Dir(s.conf.Prepared); s.preparing.Load() == 0 {
		err = cache.Clear()
	} else {
		err = cache.ClearUnusedSince(time.Unix(s.busySince.Load(), 0))
	}
	if err != nil {
		s.log.Warn("cannot empty the cache of prepared datasets", zap.Error(err))
	}
}

// StoreShards makes the shards of a checked job durable, and names them in its command. If the stores have
// no room for them, two checkpoints and the model, it adds a warning to the command instead. It fails unless a quorum has room for the model.
// Call release after proposing it. The error is a gRPC status.
func (s *Store) StoreShards(ctx context.Context, op *cluster.Submit) (release func(), err error) {
	names := shardNames(op)
	if s.conf.SharedCache || len(names) == 0 {
		return s.reserve(ctx, op, "")
	}
	defer s.Preparing()()
	progress.Report(ctx, "storing shards", 0, 0)
	id, releaseShards, err := s.Blobs.PutShards(ctx, names, datacache.Dir(s.conf.Prepared).ShardPath)
	if err == nil {
		var releaseRoom func()
		if err = s.replicateList(ctx, id); err == nil {
			releaseRoom, err = s.reserve(ctx, withCheckpoints(op), id)
		}
		if err == nil {
			op.Shards = id
			return func() { releaseRoom(); releaseShards() }, nil
		}
		releaseShards()
		if status.Code(err) != codes.ResourceExhausted {
			return nil, err
		}
	}
	if ctx.Err() != nil {
		return nil, s.conf.Status(ctx.Err())
	}
	s.log.Warn("cannot store the shards of a job", zap.String("name", op.Name), zap.Error(err))
	why := status.Convert(err).Message()
	if errors.Is(err, fs.ErrNotExist) {
		why = "the cache of prepared datasets of coordinator " + s.conf.ID + " is full or cannot be written"
	}
	op.Notes = append(op.Notes, "warning: the coordinators cannot store the dataset's shards, so each worker reads all data files: "+why)
	return s.reserve(ctx, op, "")
}

// DropDamagedShards verifies the cached shards that StoreShards would add, and reports whether the job must be checked again
// to replace one. Stored shards are verified when they are served, and workers make damaged ones again from the upload.
// Without an upload they may lack the files, so those shards are verified now.
func (s *Store) DropDamagedShards(ctx context.Context, op *cluster.Submit) bool {
	if s.conf.SharedCache {
		return false
	}

	cache := datacache.Dir(s.conf.Prepared)
	isStored := func(name string) bool {
		info, err := os.Stat(cache.ShardPath(name))
		if err != nil {
			return false
		}

		f := blobstore.File{SHA256: name, Size: info.Size()}
		if blobstore.IsID(op.DataRoot) {
			return s.Blobs.HasFile(f)
		}
		return s.Blobs.HasIntact(ctx, f)
	}
	return cache.DropDamaged(ctx, slices.DeleteFunc(shardNames(op), isStored))
}

// withCheckpoints returns a copy of a command that also needs room for a checkpoint and for the one that replaces it.
func withCheckpoints(op *cluster.Submit) *cluster.Submit {
	larger := *op
	larger.ModelBytes = cmp.Or(op.ModelBytes, modelBytes(op.Parameters, op.Cost)) + 2*int64(op.Cost.StateBytes)
	return &larger
}

// shardNames returns the checksums of the shards in a job's manifests.
func shardNames(op *cluster.Submit) (names []string) {
	for _, text := range [][]byte{op.TrainManifest, op.TestManifest, op.ValidationManifest} {
		for _, s := range listedShards(text) {
			names = append(names, s.SHA256)
		}
	}
	return names
}

// listedShards returns the shards of a manifest and of its refit, or none if text is empty. It stops before the fit, which may take megabytes.
func listedShards(text []byte) (shards []struct{ SHA256 string }) {
	var refit struct{ Shards []struct{ SHA256 string } }
	d, into := json.NewDecoder(bytes.NewReader(text)), map[json.Token]any{"shards": &shards, "refit": &refit}
	for _, err := d.Token(); err == nil && d.More(); {
		key, _ := d.Token() // checking the job has made the text
		if key == "fit" {
			break
		}
		err = d.Decode(cmp.Or(into[key], any(new(json.RawMessage))))
	}
	return append(shards, refit.Shards...)
}

// dropUnnamedShards deletes the shards of the jobs that were deleted since its last call. Those that an
// unfinished job shares stay.
func (d *data) dropUnnamedShards() {
	named := map[string]bool{}
	for _, j := range d.recentJobs() {
		if j.Shards != "" {
			named[j.Shards] = true
		}
	}
	for id := range d.shardLists {
		if named[id] {
			continue
		}
		if err := d.Blobs.Drop(id); err != nil {
			d.log.Warn("cannot delete the shards of a deleted job", zap.Error(err))
		}
	}
	d.shardLists = named
}
