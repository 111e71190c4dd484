package disk

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// FetchTimeout is how long to look for data that no other machine has.
const FetchTimeout = time.Minute

// OpenUpload gets the upload of an assignment from the coordinators and the other workers: the files at or below
// some paths, or without paths all. The caller must close the tree.
func (d *Disk) OpenUpload(ctx context.Context, a *pb.Assignment, paths []string) (*blobstore.Tree, error) {
	m := d.machinesOf(a)
	defer m.close()
	id, err := d.sent.FetchPart(ctx, a.DataRoot, paths, m.dial(upstream(a, d.conf.ID)), m.sources(0), FetchTimeout)
	if err != nil {
		return nil, err
	}
	return d.sent.Open(ctx, id)
}

// DataCache returns the folder for datasets that the worker prepares itself, after making room for some bytes.
func (d *Disk) DataCache(room int64) string {
	if room > 0 {
		d.budget.MakeRoom(room)
	}
	return d.path("cache")
}

// minShardCache is the least that the default of Config.ShardCache shrinks to on a small disk.
const minShardCache = 1 << 30

// openShardCache opens the store for the shards of all jobs.
func (d *Disk) openShardCache() (err error) {
	limit := d.conf.ShardCache
	if limit == 0 {
		limit = blobstore.DefaultLimit
		if free, total := (machine.Faults{}).DiskSpace(d.conf.DataDir); total > 0 {
			limit = min(limit, max((free+bytesBelow(d.path("shards")))/2, minShardCache))
		}
		limit = min(limit, cmp.Or(d.conf.CacheSize, limit))
	}
	d.shards, err = d.openStore("shards", limit)
	return err
}

func bytesBelow(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil // what cannot be read does not count
	})
	return bytes
}

// Shards is the source of the shards of one job.
type Shards struct {
	*shardcache.Source
	*machines
	Limit int64 // of the cache, in bytes
}

// OpenShards returns the shards of an assignment, which must be closed. Transfers report their progress to ctx.
// If no machine has a shard, rebuild prepares the dataset in DataCache.
func (d *Disk) OpenShards(ctx context.Context, a *pb.Assignment, rebuild func(context.Context) error) *Shards {
	m := d.machinesOf(a)
	return &Shards{shardcache.New(ctx, shardcache.Config{
		List: a.Shards, Store: d.shards, From: func() []blobstore.Source { return m.sources(firstPeers) }, Online: d.conf.Cluster.Online, Rebuild: rebuild,
		Local: []datacache.Dir{datacache.Dir(d.conf.ImageCache), datacache.Dir(d.path("cache"))},
		Warn: func(advice string) {
			d.conf.Log.Warn("the shard cache does not hold the next windows, so a later step may fail; "+advice, zap.String("job", a.JobId))
		},
	}), m, d.shards.Limit()}
}

// Close ends all transfers.
func (s *Shards) Close() {
	s.Source.Close()
	s.machines.close()
}

// Server returns the service that sends uploads and shards to other machines.
func (d *Disk) Server() pb.FilesServer {
	return &filesServer{blobstore.Server{Store: d.sent}, blobstore.Server{Store: d.shards}}
}

type filesServer struct {
	blobstore.Server
	shards blobstore.Server
}

// Fetch sends the requested files that either store has. Only uploads are followed.
func (s *filesServer) Fetch(r *pb.FetchRequest, stream pb.Files_FetchServer) error {
	if r.GetFollow() {
		return s.Server.Fetch(r, stream)
	}
	if err := s.shards.Fetch(r, stream); err != nil {
		return err
	}
	return s.Server.Fetch(r, stream)
}
