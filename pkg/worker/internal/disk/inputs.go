package disk

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// FetchTimeout is how long the worker keeps looking for a file when no other machine has it.
const FetchTimeout = time.Minute

// OpenUpload fetches the files that the user uploaded with the job, from the coordinators or from other workers. If
// paths is not empty, only the files at or below those paths are fetched. The caller must close the returned tree.
func (d *Disk) OpenUpload(ctx context.Context, a *pb.Assignment, paths []string) (*blobstore.Tree, error) {
	m := d.machinesOf(a)
	defer m.close()
	id, err := d.sent.FetchPart(ctx, a.DataRoot, paths, m.dial(upstream(a, d.conf.ID)), m.sources(0), FetchTimeout)
	if err != nil {
		return nil, err
	}
	return d.sent.Open(ctx, id)
}

// DataCache returns the directory for datasets that the worker prepares itself. The argument is the number of bytes
// that the caller is about to write there. DataCache first evicts cached files as needed to free that much space.
func (d *Disk) DataCache(room int64) string {
	if room > 0 {
		d.budget.MakeRoom(room)
	}
	return d.path("cache")
}

// minShardCache is the lower bound on the default size of the shard cache, which shrinks with the free disk space.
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
		return nil // Skip entries that cannot be read, and keep walking.
	})
	return bytes
}

// Shards is the source of the shards of one job.
type Shards struct {
	*shardcache.Source
	*machines
	Limit int64 // size limit of the shard cache, in bytes
}

// OpenShards returns the source of the job's shards, which the caller must close. Downloads report their progress to
// ctx. If no machine has a shard, rebuild is called to recreate the dataset in the DataCache directory.
//
// firstLanes maps the name of a shard to a lane that reads it in the first epoch, and may be nil. Each later epoch
// gives the shard to another worker, which asks the worker of that lane for it. Otherwise the coordinator's link would
// carry most of the dataset again in every epoch, and a large cluster would wait for it.
func (d *Disk) OpenShards(ctx context.Context, a *pb.Assignment, firstLanes map[string]int32, rebuild func(context.Context) error) *Shards {
	m := d.machinesOf(a)
	from := func(names ...string) []blobstore.Source {
		var lanes []int32
		for _, name := range names {
			if lane, ok := firstLanes[name]; ok {
				lanes = append(lanes, lane)
			}
		}
		return m.sources(firstPeers, lanes...)
	}

	// Decoding lost shards again can take minutes, in which the job makes no progress. Explain that in the job's log.
	var explained sync.Once
	remake := func(ctx context.Context, name string, upcoming []string) error {
		explained.Do(func() {
			d.conf.Outbox.Note(session.Note(a.JobId, "this worker waits for a coordinator to decode the dataset's images again, because no worker could send the decoded images"))
		})
		return d.coordinators.remake(ctx, &pb.RemakeRequest{JobKey: a.JobId, Sha256: name, Upcoming: upcoming})
	}

	return &Shards{shardcache.New(ctx, shardcache.Config{
		List: a.Shards, Store: d.shards, From: from, Online: d.conf.Cluster.Online, Rebuild: rebuild,
		Dial: func(k blobstore.KeptShard) []blobstore.Source {
			return m.dial([]*pb.Member{{WorkerId: k.Worker, Address: k.Address}})
		},
		Remake: remake,
		Local:  []datacache.Dir{datacache.Dir(d.conf.DataCache), datacache.Dir(d.path("cache"))},
		Warn: func(advice string) {
			d.conf.Log.Warn("the shard cache is too small for the data that the next steps read, so a later step may fail; "+advice, zap.String("job", a.JobId))
		},
	}), m, d.shards.Limit()}
}

// Close ends all transfers.
func (s *Shards) Close() {
	s.Source.Close()
	s.machines.close()
}

// Server returns the gRPC service from which other machines download this worker's cached uploads and shards.
func (d *Disk) Server() pb.FilesServer {
	return &filesServer{blobstore.Server{Store: d.sent}, blobstore.Server{Store: d.shards, Prepared: datacache.Dir(d.path("cache"))}}
}

type filesServer struct {
	blobstore.Server
	shards blobstore.Server
}

// Fetch sends the requested files from the shard cache and from the cache of user uploads. A request can set Follow in
// order to also stream files that are still arriving. Only the cache of user uploads is used for such a request.
func (s *filesServer) Fetch(r *pb.FetchRequest, stream pb.Files_FetchServer) error {
	if r.GetFollow() {
		return s.Server.Fetch(r, stream)
	}
	if err := s.shards.Fetch(r, stream); err != nil {
		return err
	}
	return s.Server.Fetch(r, stream)
}
