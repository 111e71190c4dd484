package jobcheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/encoders"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Receive locates a submitted job's files, validates the job and prepares its data. The files may come from an upload,
// from a named dataset, or from the directories of this machine that jobs may read.
func (c *Checker) Receive(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	if err := c.MayPrepare(); err != nil {
		return nil, err
	}
	if r.DataRoot == blobstore.Unsent {
		return nil, filestore.ErrUnsent
	}
	if r.Upload != nil {
		return c.receiveUpload(ctx, r)
	}
	head, err := c.Intake.Read(ctx, intake.Request{Job: r})
	if err != nil {
		return nil, err
	}
	return c.receiveRead(ctx, r, head)
}

// receiveRead validates a job and prepares its data, after Receive has parsed the job file. The argument head holds the
// result of that parsing. The request must not contain an Upload message.
func (c *Checker) receiveRead(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	// A client that sends digests has the models itself, and uploads them if the cluster lacks them.
	if c.DownloadModels && len(head.Weights) > 0 && (len(r.FileDigests) == 0 || blobstore.IsID(r.DataRoot)) {
		return c.receiveWithModels(ctx, r, head)
	}
	return c.receiveFiles(ctx, r, head)
}

// receiveFiles is like receiveRead, but downloads nothing.
func (c *Checker) receiveFiles(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	switch {
	case head.Dataset != "":
		return c.receiveNamed(ctx, r, head)
	case blobstore.IsID(r.DataRoot):
		return c.receiveSent(ctx, r, head, "")
	}
	return c.checkWhenAllowed(ctx, r, head, func(ctx context.Context) (*intake.Checked, error) {
		return c.checkFiles(ctx, r, c.LocalFiles(auth.UserOf(ctx).Role), head.Labels)
	})
}

// checkWhenAllowed limits how many jobs prepare their data at once. It waits for a free slot, and then runs the given
// function.
func (c *Checker) checkWhenAllowed(ctx context.Context, r *pb.SubmitRequest, head intake.Head, check func(context.Context) (*intake.Checked, error)) (op *intake.Checked, err error) {
	claim := intake.Claim{Owner: auth.UserOf(ctx).Name, Priority: head.Priority, Data: fmt.Sprintf("%q %q", r.DataRoot, head.Data)}
	if c.State.Clone().AllowsPriority(claim.Owner, claim.Priority) != nil {
		claim.Priority = 0
	}

	err = c.queue.Run(ctx, claim, func(ctx context.Context) (err error) {
		op, err = check(ctx)
		return err
	})
	return op, err
}

// checkFiles validates a job against the given files, and returns the command that queues the job. Idle workers help to
// encode the data, but only if they have the required labels.
func (c *Checker) checkFiles(ctx context.Context, r *pb.SubmitRequest, files intake.Files, required string) (*intake.Checked, error) {
	defer c.Files.PreparingIn(ctx)()
	pool := c.NewEncoders(ctx, required)
	// A shard may stay on one worker only if it can be decoded again. That is not certain for files that are read in
	// place: they may exist on this machine only, and the user may change them as soon as the job is queued.
	if workers := c.Workers(); workers != nil && !c.SharedCache && (!files.Local || c.Temporary) {
		pool.AllowKeeping(c.Files, workers.Keepers)
	}

	checked, err := c.Intake.Check(intake.WithWorkers(ctx, pool), intake.Request{Job: r, Files: files, Cache: c.Cache, Threads: c.Threads,
		Cluster: c.available(ctx, r, required)})
	if notes := pool.Close(); err == nil {
		checked.Notes = append(checked.Notes, notes...)
		checked.Base.InPlace = c.BaseInPlace && files.Local
	}
	return &checked, err
}

// NewEncoders returns a pool of the idle workers that have the required labels. The caller must close the pool.
func (c *Checker) NewEncoders(ctx context.Context, required string) *encoders.Pool {
	free := func() []*pb.Hello {
		// With SharedCache, the workers run on the leader's own machine, so their help would not speed anything up.
		if workers := c.Workers(); workers != nil && !c.SharedCache {
			return workers.Free(required)
		}
		return nil
	}
	return encoders.NewPool(ctx, free, c.DialWorker, c.Log)
}

// receiveSent validates a job whose files are in the blob store. dataset is the reference of the named dataset that the
// job uses, or "".
func (c *Checker) receiveSent(ctx context.Context, r *pb.SubmitRequest, head intake.Head, dataset string) (*intake.Checked, error) {
	for repaired := false; ; repaired = true {
		if err := c.Files.FetchOwn(ctx, r.DataRoot); err != nil {
			return nil, err
		}

		// A corrupt file can cause any kind of error, and validation verifies only the files that it uses. So after a
		// failure, verify all files. If one was corrupt, fetch it again and retry once.
		op, err := c.checkWhenAllowed(ctx, r, head, func(ctx context.Context) (*intake.Checked, error) {
			return c.checkSent(ctx, r, head.Labels, dataset)
		})
		if err == nil || repaired || ctx.Err() != nil || !c.Files.Blobs.VerifyList(ctx, r.DataRoot) {
			return op, err
		}
	}
}

// checkSent validates a job whose files are all present in this coordinator's blob store.
func (c *Checker) checkSent(ctx context.Context, r *pb.SubmitRequest, required, dataset string) (*intake.Checked, error) {
	copied, notes, err := c.Files.CopiedLabels(ctx, r.DataRoot, dataset)
	if err != nil {
		return nil, filestore.Evicted(err)
	}
	required = labels.Union(required, copied)

	release := c.Files.MakeRoomForShards(ctx, r.DataRoot, func(some, whole *blobstore.List) int64 { return c.Intake.ShardBytes(ctx, r, some, whole) })
	defer release()
	tree, err := c.Files.Blobs.Open(ctx, r.DataRoot)
	if err != nil {
		return nil, filestore.Evicted(err)
	}
	op, err := c.checkFiles(ctx, &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, DataRoot: tree.Root,
		OmitClusterNotes: r.OmitClusterNotes, Benchmark: r.Benchmark, Feeds: r.Feeds || r.ValidateOnly},
		intake.Files{Tree: tree.Dir(), List: tree.List}, labels.Union(required, c.State.Clone().DataLabels(dataset)))
	if err == nil {
		op.DataRoot, op.Labels, op.Notes = r.DataRoot, required, append(op.Notes, notes...)
	} else if !errors.Is(err, child.ErrStart) {
		err = errors.New(tree.Local(err.Error()))
	}
	return op, errors.Join(err, tree.Close())
}

// available describes the available workers, which validation uses to write advice for the user. It returns nil if
// there are no workers, or if the request has turned that advice off.
func (c *Checker) available(ctx context.Context, r *pb.SubmitRequest, required string) *survey.Cluster {
	workers := c.Workers()
	if workers == nil || r.OmitClusterNotes {
		return nil
	}
	return workers.Available(ctx, required)
}
