package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// shardBytes returns about the size of all shards of a job.
func shardBytes(j *prepare.Job) (bytes int64) {
	for _, s := range j.Splits() {
		bytes += s.Manifest.Records * s.Manifest.RecordBytes()
	}
	return bytes
}

// preshuffleHelps reports whether the lanes of a job would hold fewer records at once if it were preshuffled.
func preshuffleHelps(j *prepare.Job) bool {
	s, m := j.Spec, j.Train.Manifest
	held := min(m.Window, m.Records/int64(s.Lanes))
	return held > shard.WindowFor(m.RecordBytes()) && !s.InOrder && s.Draws <= 1 && s.FeedSteps == 0
}

// jobShards ties the waits for the shards of a job to its generations and to the watchdog.
type jobShards struct {
	*disk.Shards
	work       *activity
	generation atomic.Pointer[context.Context] // ends all waits for shards

	preshuffleHelps bool
}

// shardsOf returns the shards of an assignment, which must be closed. Fetching counts as progress of work.
func (w *worker) shardsOf(a *pb.Assignment, work *activity) *jobShards {
	s := &jobShards{work: work}
	s.generation.Store(new(context.Background()))
	s.Shards = w.disk.OpenShards(work.watching(context.Background()), a, func(ctx context.Context) error { return w.rebuildShards(ctx, a) })
	return s
}

// begin prepares for a generation, which lasts as long as ctx.
func (s *jobShards) begin(ctx context.Context, members []*pb.Member) {
	s.generation.Store(&ctx)
	s.SetMembers(members)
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
	f, err := s.Source.Open(ctx, name)
	return f, s.advise(err)
}

// advise adds the job's own remedy to the error of a small cache.
func (s *jobShards) advise(err error) error {
	if !s.preshuffleHelps || !errors.Is(err, shardcache.ErrTooSmall) {
		return err
	}
	return fmt.Errorf("%w; or to hold only a window of each lane, which changes the hash, use %s", err, remedy.SetInEdition("preshuffle", true, 11))
}

// rebuildShards prepares the dataset of a job from its files, into this machine's cache of prepared datasets.
func (w *worker) rebuildShards(ctx context.Context, a *pb.Assignment) (err error) {
	w.config.Log.Warn("no machine has the shards of the job, so this worker reads its data files", zap.String("job", a.JobId))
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
			return absent(a.DataRoot, err)
		}
		if err := set.Close(); err != nil {
			return err
		}
	}
	return nil
}
