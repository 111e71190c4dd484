package coordinator

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/encoders"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// errSelfTest means that the leader's build is at fault, and not the job: replace that build.
var errSelfTest = errors.New("prepares no records for other machines")

// mayPrepare returns errSelfTest if other machines could get records from a build that fails its self-test.
// The leader's checksums define the records of a job, so no worker would notice a difference.
func (c *Coordinator) mayPrepare() error {
	if secure.Loopback(c.conf.Listen) && secure.Loopback(c.conf.Advertise) {
		return nil
	}
	if err := c.conf.selfTest(); err != nil {
		return fmt.Errorf("coordinator %s %w: %w", c.conf.ID, errSelfTest, err)
	}
	return nil
}

// receive checks a submitted job on the files that it names: those that were sent with it or
// for a named dataset, or those of this machine that jobs may read.
func (c *Coordinator) receive(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	if err := c.mayPrepare(); err != nil {
		return nil, err
	}
	if r.DataRoot == blobstore.Unsent {
		return nil, filestore.ErrUnsent
	}
	if r.Upload != nil {
		return c.receiveUpload(ctx, r)
	}
	head, err := c.intake.Read(ctx, intake.Request{Job: r})
	if err != nil {
		return nil, err
	}
	return c.receiveRead(ctx, r, head)
}

// receiveRead is receive for a request without an Upload message, whose job file has been read.
func (c *Coordinator) receiveRead(ctx context.Context, r *pb.SubmitRequest, head intake.Head) (*intake.Checked, error) {
	switch {
	case head.Dataset != "":
		return c.receiveNamed(ctx, r, head)
	case blobstore.IsID(r.DataRoot):
		return c.receiveSent(ctx, r, head, "")
	}
	return c.inTurn(ctx, r, head, func(ctx context.Context) (*intake.Checked, error) {
		return c.check(ctx, r, c.filesFor(auth.UserOf(ctx).Role), head.Labels)
	})
}

// inTurn calls check when the queue of preparations allows it.
func (c *Coordinator) inTurn(ctx context.Context, r *pb.SubmitRequest, head intake.Head, check func(context.Context) (*intake.Checked, error)) (op *intake.Checked, err error) {
	claim := intake.Claim{Owner: auth.UserOf(ctx).Name, Priority: head.Priority, Data: fmt.Sprintf("%q %q", r.DataRoot, head.Data)}
	if c.fsm.Clone().AllowsPriority(claim.Owner, claim.Priority) != nil {
		claim.Priority = 0
	}

	err = c.queue.Run(ctx, claim, func(ctx context.Context) (err error) {
		op, err = check(ctx)
		return err
	})
	return op, err
}

// check checks a job on these files, and returns the command that queues it. Only workers with the
// required labels help.
func (c *Coordinator) check(ctx context.Context, r *pb.SubmitRequest, files intake.Files, required string) (*intake.Checked, error) {
	defer c.files.PreparingIn(ctx)()
	workers := c.newEncoders(ctx, required)
	checked, err := c.intake.Check(intake.WithWorkers(ctx, workers), intake.Request{Job: r, Files: files, Cache: c.conf.preparedDir(), Threads: c.conf.Threads,
		Cluster: c.available(ctx, r, required)})
	if notes := workers.Close(); err == nil {
		checked.Notes = append(checked.Notes, notes...)
		checked.Base.InPlace = c.conf.BaseInPlace && files.Local
	}
	return &checked, err
}

// newEncoders returns a pool of the free workers that have some labels. It must be closed.
func (c *Coordinator) newEncoders(ctx context.Context, required string) *encoders.Pool {
	free := func() []*pb.Hello {
		if l := c.leading.Load(); l != nil && !c.conf.SharedCache { // otherwise they have the leader's cores
			return l.sessions.Free(required)
		}
		return nil
	}
	return encoders.NewPool(ctx, free, c.connTo, c.log)
}

// filesFor returns the files of this machine that a user's jobs may read. Errors and models reveal
// their content, so only administrators get any without --data-roots.
func (c *Coordinator) filesFor(role secure.Role) intake.Files {
	if c.conf.Security.Enabled() && role < secure.Admin && len(c.conf.DataRoots) == 0 {
		return intake.Files{}
	}
	private := append([]string{c.conf.DataDir, c.conf.ImageCache, c.conf.Security.Key, c.conf.PageToken}, c.conf.Private...)
	if c.conf.Authority != "" { // the key may be a link to a file of any name
		private = append(private, secure.Files(c.conf.Authority, "ca").Key)
	}
	return intake.Files{Local: true, Roots: c.conf.DataRoots, Private: private}
}

// receiveSent checks a job on files that were sent. It may use the named dataset with a DataRef.
func (c *Coordinator) receiveSent(ctx context.Context, r *pb.SubmitRequest, head intake.Head, dataset string) (*intake.Checked, error) {
	for repaired := false; ; repaired = true {
		if err := c.files.FetchOwn(ctx, r.DataRoot); err != nil {
			return nil, err
		}

		// The check verifies only the files that it uses. A damaged one may cause any error.
		op, err := c.inTurn(ctx, r, head, func(ctx context.Context) (*intake.Checked, error) {
			return c.checkSent(ctx, r, head.Labels, dataset)
		})
		if err == nil || repaired || ctx.Err() != nil || !c.files.Blobs.VerifyList(ctx, r.DataRoot) {
			return op, err
		}
	}
}

// checkSent is receiveSent for files that are here.
func (c *Coordinator) checkSent(ctx context.Context, r *pb.SubmitRequest, required, dataset string) (*intake.Checked, error) {
	copied, notes, err := c.files.CopiedLabels(ctx, r.DataRoot, dataset)
	if err != nil {
		return nil, filestore.Evicted(err)
	}
	required = labels.Union(required, copied)

	release := c.files.MakeRoomForShards(ctx, r.DataRoot, func(some, whole *blobstore.List) int64 { return c.intake.ShardBytes(ctx, r, some, whole) })
	defer release()
	tree, err := c.files.Blobs.Open(ctx, r.DataRoot)
	if err != nil {
		return nil, filestore.Evicted(err)
	}
	op, err := c.check(ctx, &pb.SubmitRequest{JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, DataRoot: tree.Root,
		OmitClusterNotes: r.OmitClusterNotes, Benchmark: r.Benchmark, Feeds: r.Feeds || r.ValidateOnly},
		intake.Files{Tree: tree.Dir(), List: tree.List}, labels.Union(required, c.fsm.Clone().DataLabels(dataset)))
	if err == nil {
		op.DataRoot, op.Labels, op.Notes = r.DataRoot, required, append(op.Notes, notes...)
	} else if !errors.Is(err, child.ErrStart) {
		err = errors.New(tree.Local(err.Error()))
	}
	return op, errors.Join(err, tree.Close())
}

// refusal returns the status of a job that cannot be queued.
func refusal(err error) error {
	if errors.Is(err, blobstore.ErrFull) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	if errors.Is(err, child.ErrStart) {
		return status.Error(codes.Internal, "the coordinator cannot check jobs: "+err.Error())
	}
	if errors.Is(err, errSelfTest) {
		return status.Error(codes.Internal, err.Error())
	}
	s := status.New(codes.InvalidArgument, err.Error())
	if missing, ok := errors.AsType[*intake.MissingData](err); ok {
		if detailed, err := s.WithDetails(&pb.DataMissing{Paths: missing.Paths}); err == nil {
			s = detailed
		}
	}
	return s.Err()
}

// available describes the workers for the notes of a job. It is nil if there are none, or if the request wants no such notes.
func (c *Coordinator) available(ctx context.Context, r *pb.SubmitRequest, required string) *survey.Cluster {
	l := c.leading.Load()
	if l == nil || r.OmitClusterNotes {
		return nil
	}
	return l.surveyor.Available(ctx, required)
}
