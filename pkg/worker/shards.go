package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// shardBytes returns the approximate total size of a job's shards.
func shardBytes(j *prepare.Job) (bytes int64) {
	for _, s := range j.Splits() {
		bytes += s.Manifest.Records * s.Manifest.RecordBytes()
	}
	return bytes
}

// preshuffleHelps reports whether shuffling the dataset once in advance (the preshuffle setting) would reduce the
// number of records that a worker must cache at a time.
func preshuffleHelps(j *prepare.Job) bool {
	s, m := j.Spec, j.Train.Manifest
	held := min(m.Window, m.Records/int64(s.Lanes))
	return held > shard.WindowFor(m.RecordBytes()) && !s.InOrder && s.Draws <= 1 && s.FeedSteps == 0
}

// firstLanes maps the name of each training shard to a lane (a slice of the global batch) that reads it in the first
// epoch. It returns nil if the job does not divide the shards among its lanes.
func firstLanes(j *prepare.Job) map[string]int32 {
	if j.Spec.InOrder || j.Spec.FeedSteps > 0 {
		return nil
	}
	train, lanes := j.Train, map[string]int32{}
	for lane := range train.Dealer.Lanes() {
		for _, k := range train.Dealer.LaneShards(0, lane) {
			lanes[train.Manifest.Shards[k].SHA256] = int32(lane)
		}
	}
	return lanes
}

// jobShards wraps the source of a job's shards. It cancels waits for a shard when training is stopped, and keeps the
// watchdog from treating those waits as hangs.
type jobShards struct {
	*disk.Shards
	work *activity
	// generation holds the context of the current training run. Cancelling it ends all waits for shards.
	generation atomic.Pointer[context.Context]

	preshuffleHelps bool
}

// shardsOf returns the source of the job's shards, which the caller must close. Downloads report their progress to the
// given activity, so that the watchdog does not mistake them for a hang.
//
// firstLanes maps the name of a shard to a lane that reads it in the first epoch, which tells the source whom to ask for
// that shard. It may be nil.
func (w *worker) shardsOf(a *pb.Assignment, firstLanes map[string]int32, work *activity) *jobShards {
	s := &jobShards{work: work}
	s.generation.Store(new(context.Background()))
	rebuild := func(ctx context.Context) error { return w.rebuildShards(ctx, a) }
	s.Shards = w.disk.OpenShards(work.watching(context.Background()), a, firstLanes, rebuild)
	return s
}

// begin prepares the shard source for a new ring with the given members. Waits for shards end when ctx is done.
func (s *jobShards) begin(ctx context.Context, members []*pb.Member) {
	s.generation.Store(&ctx)
	s.SetMembers(members)
	s.Forget()
}

// Open implements [datacache.Source]. It suspends the watchdog for up to fetchGrace, because the download may have to
// try several unresponsive machines in turn.
func (s *jobShards) Open(ctx context.Context, name string) (datacache.File, error) {
	ctx, cancel := context.WithCancel(s.work.watching(ctx))
	defer cancel()
	defer context.AfterFunc(*s.generation.Load(), cancel)()
	s.work.pause()
	late := time.AfterFunc(fetchGrace, s.work.resume)
	defer func() {
		if late.Stop() {
			s.work.resume()
		}
	}()
	f, err := s.Source.Open(ctx, name)
	return f, s.advise(err)
}

// advise adds a hint to an error about a shard cache that is too small, if the preshuffle setting would reduce this
// job's need for cache space.
func (s *jobShards) advise(err error) error {
	if !s.preshuffleHelps || !errors.Is(err, shardcache.ErrTooSmall) {
		return err
	}
	return fmt.Errorf("%w. Alternatively, use %s. A worker then caches only some of its data at a time. This changes the order of the "+
		"records, so the trained weights will differ", err, remedy.SetInEdition("preshuffle", true, 11))
}

// rebuildShards recreates the job's shards from its raw data files, and stores them in this worker's dataset cache. It
// is the fallback when no other machine has the shards.
func (w *worker) rebuildShards(ctx context.Context, a *pb.Assignment) (err error) {
	w.config.Log.Warn("no machine has the job's prepared dataset (its shards), so this worker reads the original data files instead", zap.String("job", a.JobId))
	from, err := w.allFiles(ctx, a)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.close()) }()
	j, err := w.fit(a, from)
	if err != nil {
		return err
	}
	cache := w.disk.DataCache(shardBytes(j))
	for _, s := range []*prepare.Split{j.Train, j.Validation, j.Test, j.Refit} {
		if s == nil {
			continue
		}
		set, err := dataset.Open(ctx, j.Spec.Data, j.Root, s.Manifest, cache)
		if err != nil {
			return openDataError(a.DataRoot, err)
		}
		if err := set.Close(); err != nil {
			return err
		}
	}
	return nil
}
