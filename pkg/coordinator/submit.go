package coordinator

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// check returns the command that submits a job, or an error that says what is wrong with
// the job. It turns panics, for example in a user's own layer, into such errors.
func check(ctx context.Context, reader job.Reader, r *pb.SubmitRequest, log *zap.Logger) (*cluster.Submit, error) {
	op, err := func() (_ *cluster.Submit, err error) {
		defer panics.Catch(&err)
		return submission(ctx, reader, r)
	}()
	var panicked *panics.Error
	if errors.As(err, &panicked) {
		log.Error("panic while checking a submitted job", zap.Error(err), zap.ByteString("stack", panicked.Stack))
		return nil, fmt.Errorf("%s: panic while checking the job: %v", cmp.Or(r.FileName, "job.yaml"), panicked.Value)
	}
	return op, err
}

// submission checks everything that can be checked before a job starts: the job file, the
// data, and that the network fits the data. It runs only on the leader, which puts the
// results into the command, so that the other nodes need not read any file.
func submission(ctx context.Context, reader job.Reader, r *pb.SubmitRequest) (*cluster.Submit, error) {
	spec, err := reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, r.Overrides)
	if err != nil {
		return nil, err
	}
	root := cmp.Or(r.DataRoot, "/")
	if !pathscope.IsAbs(root) {
		return nil, fmt.Errorf("data_root %q: give an absolute path, because coordinators and workers run in other directories", root)
	}
	if err := sameFiles(ctx, spec, root, r.FileDigests); err != nil {
		return nil, missingData{err}
	}
	j, err := prepare.Outline(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	spec = j.Spec // resolved
	_, epochs := j.Length()
	op := &cluster.Submit{
		Name: spec.Name, Priority: spec.Priority, DataRoot: root, TrainManifest: j.Train.Manifest.Encode(),
		Lanes: spec.Lanes, MinWorkers: spec.Workers.Min, MaxWorkers: spec.Workers.Max, Epochs: epochs, VerifyAll: spec.Workers.Verify == 1,
		StepsPerEpoch: int64(j.StepsPerEpoch()), Records: j.Train.Manifest.Records, Parameters: int64(j.Plan.Parameters()),
		Memory: j.MinMemory((spec.Lanes + spec.Workers.Max - 1) / spec.Workers.Max), MemoryAdvice: j.MemoryAdvice(),
		Cost: j.Cost(), Verifies: spec.Workers.Verify > 0,
		Settings: r.Overrides, Notes: j.Notes(), Naive: j.Naive(), About: j.About().Encode(), Token: strings.ToLower(rand.Text()[:5]),
	}
	if j.Test != nil {
		op.TestManifest = j.Test.Manifest.Encode()
	}
	if j.Validation != nil {
		op.ValidationManifest = j.Validation.Manifest.Encode()
	}
	if j.Start != nil {
		spec.PinWeights(j.Start.SHA256)
	}
	op.Spec = spec.Canonical()
	if len(spec.Pretrained) > 0 { // resolving adds each config.json, which may exceed the size of a job
		if _, err := reader.Decode("the job with the config.json of its pretrained models", op.Spec, nil); err != nil {
			return nil, err
		}
	}
	return op, nil
}

// sameFiles returns an error unless this machine has the files whose digests the user gave.
func sameFiles(ctx context.Context, spec *job.Spec, root string, want map[string]string) error {
	if len(want) == 0 {
		return nil
	}
	have, err := prepare.Digests(ctx, spec, root)
	if err != nil {
		return err
	}
	for _, file := range slices.Sorted(maps.Keys(want)) {
		if digest, ok := have[file]; !ok {
			err = errors.Join(err, fmt.Errorf("%s is not available on the cluster", file))
		} else if digest != want[file] {
			err = errors.Join(err, fmt.Errorf("%s differs from the cluster's copy at the same path", file))
		}
	}
	return err
}

// minWorkers returns how many workers a submitted job needs, or 0 if its job file has mistakes.
func (c *Coordinator) minWorkers(r *pb.SubmitRequest) int {
	reader := job.Reader{Kinds: c.conf.Kinds}
	spec, err := reader.Decode(cmp.Or(r.FileName, "job.yaml"), r.JobYaml, r.Overrides)
	if err != nil {
		return 0 // check reports them
	}
	return spec.Workers.Min
}

// fits returns an error if the job needs more memory than any worker has. Without workers, or if
// one does not know its memory, it returns nil: the scheduler lets the job wait for workers that hold it.
func (l *leader) fits(op *cluster.Submit) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var largest *pb.Hello
	for _, s := range l.sessions {
		if !s.alive(time.Now(), l.c.conf) {
			continue
		}
		threads := float64(float64(max(s.hello.Threads-1, 0)) * op.Cost.Memory.PerThread)
		if s.hello.MemoryBytes == 0 || op.Memory+threads <= float64(s.hello.MemoryBytes) {
			return nil
		}
		if s.hello.MemoryBytes > largest.GetMemoryBytes() {
			largest = s.hello
		}
	}
	if largest == nil {
		return nil
	}
	need, advice := op.Memory, op.MemoryAdvice+", or larger workers"
	if need <= float64(largest.MemoryBytes) {
		need, advice = need+float64(float64(largest.Threads-1)*op.Cost.Memory.PerThread), "start the workers with fewer --threads"
	}
	return fmt.Errorf("the job needs about %.1f GB of memory on each worker, but the largest has %.1f GB: %s", need/1e9, float64(largest.MemoryBytes)/1e9, advice)
}
