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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// Shards are the files of prepared training records that workers read. Validating a job leaves its shards in the
// leader's cache of prepared datasets. From there they are copied into the blob stores of a quorum, and then the job is
// committed with the id of their file list.
//
// Shards are deleted when no job refers to them. If only finished jobs refer to them, they may be evicted when space is
// needed. A job can also run without stored shards, because workers can rebuild them from the data files.

// clearPrepared empties the cache of prepared datasets, to free disk space for the blob store. It keeps the files that
// a dataset preparation in progress may be using.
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

// StoreShards replicates the shards (prepared data) of a validated job to a quorum, except those that workers keep,
// and records their list in op.Shards. It also reserves disk space for the job's model, and fails with a gRPC status if
// a quorum lacks that space. Call release after proposing op.
//
// Storing the shards is optional. If they do not fit together with two checkpoints and the model, StoreShards adds a
// warning to op instead.
func (s *Store) StoreShards(ctx context.Context, op *cluster.Submit) (release func(), err error) {
	names := shardNames(op)
	if s.conf.SharedCache || len(names) == 0 {
		return s.reserve(ctx, op, "")
	}
	defer s.Preparing()()
	progress.Report(ctx, "storing shards", 0, 0)
	cache := datacache.Dir(s.conf.Prepared)
	kept, names := s.partition(names, cache)
	id, releaseShards, err := s.Blobs.PutShards(ctx, names, cache.ShardPath, kept...)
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
	// Continue without stored shards. The workers then build them from the data files.
	s.log.Warn("cannot store the prepared dataset (shards) of a job", zap.String("name", op.Name), zap.Error(err))
	why := status.Convert(err).Message()
	if errors.Is(err, fs.ErrNotExist) {
		why = "the cache of prepared datasets of coordinator " + s.conf.ID + " is full or cannot be written"
	}
	op.Notes = append(op.Notes, "warning: the coordinators cannot store the dataset's shards, so each worker reads all data files: "+why)
	return s.reserve(ctx, op, "")
}

// DropDamagedShards verifies the cached shards (prepared data) that StoreShards would add to the blob store, and
// deletes damaged ones. It reports whether it has deleted any, in which case the job must be validated again to rebuild
// them.
//
// Shards that are already in the blob store are normally not read here. They are verified when they are served, and
// workers rebuild a damaged shard from the upload. If the job has no upload, the workers may lack the data files, so
// the stored shards are verified now too.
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

// withCheckpoints returns a copy of a Submit operation in which the job's required disk space also covers two
// checkpoints: the current one, and the one that is about to replace it.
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

// listedShards parses a JSON data manifest and returns its shards. They include the shards under the key "refit", on
// which a job with data.refit trains again at the end. It returns nil if text is empty.
//
// Parsing stops at the key "fit", because the preprocessing parameters under that key may take megabytes.
func listedShards(text []byte) (shards []struct{ SHA256 string }) {
	var refit struct{ Shards []struct{ SHA256 string } }
	d, into := json.NewDecoder(bytes.NewReader(text)), map[json.Token]any{"shards": &shards, "refit": &refit}
	for _, err := d.Token(); err == nil && d.More(); {
		key, _ := d.Token() // Ignore the error: the job's validation has generated this JSON, so it is well formed.
		if key == "fit" {
			break
		}
		err = d.Decode(cmp.Or(into[key], any(new(json.RawMessage))))
	}
	return append(shards, refit.Shards...)
}

// dropUnreferencedShards deletes the shards (prepared data) of the jobs that have been deleted or archived since the
// previous call. It keeps shards that an unfinished job also uses.
func (d *data) dropUnreferencedShards() {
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
