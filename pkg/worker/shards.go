package worker

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// minShardCache is the least that the default of Config.ShardCache shrinks to on a small disk.
const minShardCache = 1 << 30

// openShardCache opens the store for the shards of all jobs.
func (w *worker) openShardCache() (err error) {
	limit := w.config.ShardCache
	if limit == 0 {
		limit = blobstore.DefaultLimit
		if free, total := (machine.Faults{}).DiskSpace(w.disk.root); total > 0 {
			limit = min(limit, max((free+bytesBelow(w.disk.shards()))/2, minShardCache))
		}
		limit = min(limit, cmp.Or(w.config.CacheSize, limit))
	}
	if w.shards, err = blobstore.NewStore(w.disk.shards(), limit, nil); err != nil {
		return err
	}
	w.shards.Faults, w.shards.OnDamage = w.sent.Faults, w.sent.OnDamage
	return nil
}

// shardBytes returns about the size of all shards of a job.
func shardBytes(j *prepare.Job) (bytes int64) {
	for _, s := range j.Splits() {
		bytes += s.Manifest.Records * s.Manifest.RecordBytes()
	}
	return bytes
}

// filesServer serves uploads and shards to other machines.
type filesServer struct {
	blobstore.Server
	shards blobstore.Server
}

// Fetch sends the requested files that either store has.
func (s *filesServer) Fetch(r *pb.FetchRequest, stream pb.Files_FetchServer) error {
	if err := s.shards.Fetch(r, stream); err != nil {
		return err
	}
	return s.Server.Fetch(r, stream)
}

// jobShards is the source of the shards of one job.
type jobShards struct {
	*shardcache.Source
	machines   *machines
	work       *activity
	generation atomic.Pointer[context.Context] // ends all waits for shards
}

// shardsOf returns the shards of an assignment, which must be closed. Fetching counts as progress of work.
func (w *worker) shardsOf(a *pb.Assignment, work *activity) *jobShards {
	s := &jobShards{machines: w.machinesOf(a), work: work}
	s.generation.Store(new(context.Background()))
	s.Source = shardcache.New(work.watching(context.Background()), shardcache.Config{
		List: a.Shards, Store: w.shards, From: s.machines.sources, Online: w.connected.Load,
		Local:   []datacache.Dir{datacache.Dir(w.config.ImageCache), datacache.Dir(w.disk.cache())},
		Rebuild: func(ctx context.Context) error { return w.rebuildShards(ctx, a) },
	})
	return s
}

// begin prepares for a generation, which lasts as long as ctx.
func (s *jobShards) begin(ctx context.Context, members []*pb.Member) {
	s.generation.Store(&ctx)
	s.machines.setMembers(members)
	s.Forget()
}

// Open implements datacache.Source. Machines that do not answer are asked one after the other, so the
// watchdog rests for quietFetch.
func (s *jobShards) Open(ctx context.Context, name string) (datacache.File, error) {
	ctx, cancel := context.WithCancel(s.work.watching(ctx))
	defer cancel()
	defer context.AfterFunc(*s.generation.Load(), cancel)()
	s.work.pause()
	late := time.AfterFunc(quietFetch, s.work.resume)
	defer func() {
		if late.Stop() {
			s.work.resume()
		}
	}()
	return s.Source.Open(ctx, name)
}

func (s *jobShards) close() {
	s.Close()
	s.machines.close()
}

// rebuildShards prepares the dataset of a job from its files, into this machine's cache of prepared datasets.
func (w *worker) rebuildShards(ctx context.Context, a *pb.Assignment) (err error) {
	w.disk.log.Warn("no machine has the shards of the job, so this worker reads its data files", zap.String("job", a.JobId))
	from, err := w.allFiles(ctx, a, fetchTimeout)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.close()) }()
	j, err := w.fit(a, from)
	if err != nil {
		return err
	}
	w.disk.budget.MakeRoom(shardBytes(j))
	for _, s := range []*prepare.Split{j.Train, j.Validation, j.Test, j.Refit} {
		if s == nil {
			continue
		}
		set, err := dataset.Open(ctx, j.Spec.Data, j.Root, s.Manifest, w.disk.cache())
		if err != nil {
			return absent(a.DataRoot, err)
		}
		if err := set.Close(); err != nil {
			return err
		}
	}
	return nil
}
