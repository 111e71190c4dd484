// Package jobcheck validates a submitted job, and builds the command that queues it.
//
// A check parses the job file strictly, fills in its defaults, encodes the training data as shards with a manifest, and
// sizes the network's input and output for that data. All problems are reported together, with line and column. The
// check pins each pretrained model to the commit that was uploaded, and fills in the defaults that depend on the data,
// so workers receive a complete job. If the operator allows it, models that were not uploaded are downloaded (models.go).
//
// The coordinator never parses what users send. Package intake does that work in a child process, with limits on its
// memory and on its time without progress, so that bad input cannot harm the coordinator. This package locates the
// input files, which can be in three places:
//
//   - on the coordinator's own disks, if the user may read them there (files.go);
//   - in the blob store, if the client has uploaded them. The job's data root is then the hash of the upload's file list
//     (files.go, upload.go);
//   - in a named dataset of the cluster (dataset.go).
//
// A check can take minutes, so only a few run at once, and idle workers help (package encoders). A check does not
// commit the job. Package submissions does that for the jobs of users, and package hpsearch for the trials of a
// hyperparameter search.
//
// Workers keep the shards of the images that they decode. If they lose some, a Checker decodes them again (remake.go).
package jobcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/encoders"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// State is the part of the replicated state that a Checker reads. [replica.FSM] implements it.
type State interface {
	Clone() *cluster.State
	FindSubmission(is func(*cluster.Submission) bool) *cluster.Submission
}

// Workers provides the leader's information about its workers. sessions.Table and planning.Surveyor implement it
// together.
type Workers interface {
	Free(requiredLabels string) []*pb.Hello
	Keepers() map[string]bool
	Fits(*cluster.Submit) error
	Available(ctx context.Context, requiredLabels string) *survey.Cluster
}

// Config holds the settings and dependencies of a Checker.
type Config struct {
	// These fields are copied from the fields of the same names in coordinator.Config.
	ID, Listen, Advertise    string
	Threads                  int
	SubmitTimeout            time.Duration
	SharedCache, BaseInPlace bool
	DownloadModels           bool

	// Temporary means that the cluster lasts only as long as one command, whose data files stay in place meanwhile.
	Temporary bool
	// Cache is the directory for prepared datasets.
	Cache string
	// Parallel is the maximum number of jobs whose data are prepared at the same time. See intake.Queue.Slots.
	Parallel int
	// SelfTest returns an error if this build of the program encodes known test data incorrectly.
	SelfTest func() error
	// LocalFiles returns which of this machine's files a user with the given role may use in a job.
	LocalFiles func(secure.Role) intake.Files

	Intake *intake.Intake
	Files  *filestore.Store
	State  State
	Log    *zap.Logger
	// Workers returns the leader's view of the workers, or nil if this coordinator is not the leader.
	Workers    func() Workers
	DialWorker encoders.DialFunc
	// CanQueue returns an error if the job needs a newer log version than some coordinator supports, which can happen
	// during a rolling upgrade.
	CanQueue func(context.Context, *cluster.Submit) error
	// Status turns an error into a gRPC status.
	Status func(error) error
}

// Checker validates the jobs that one coordinator receives, and prepares their data.
type Checker struct {
	pb.UnimplementedKeptShardsServer
	Config
	// Prepare does the work of Check. It is set to [Checker.Receive], and is a field so that tests can replace it.
	Prepare func(context.Context, *pb.SubmitRequest) (*intake.Checked, error)

	queue    intake.Queue
	remaking chan struct{} // a semaphore that Remake holds
}

// New returns a Checker.
func New(conf Config) *Checker {
	c := &Checker{Config: conf, queue: intake.Queue{Slots: conf.Parallel}, remaking: make(chan struct{}, 1)}
	c.Prepare = c.Receive
	return c
}

// Check validates a submitted job and prepares its data. It has no overall deadline, but fails if the work makes no
// progress for SubmitTimeout. Its error is a gRPC status.
func (c *Checker) Check(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	ctx, cancel := progress.WithStallTimeout(ctx, c.SubmitTimeout)
	defer cancel()
	op, err := c.Prepare(ctx, r)
	// If any cached shards were corrupt, prepare the data again to replace them.
	if err == nil && !r.ValidateOnly && c.Files.DropDamagedShards(ctx, &op.Submit) {
		op, err = c.Prepare(ctx, r)
	}
	if workers := c.Workers(); err == nil && workers != nil {
		err = workers.Fits(&op.Submit)
	}
	switch cause := context.Cause(ctx); {
	case err == nil:
		return op, c.Status(c.CanQueue(ctx, &op.Submit))
	case errors.Is(cause, progress.ErrStalled):
		return nil, status.Errorf(codes.DeadlineExceeded, "coordinator %s stalled while reading the job's data: %v; check the disk or network that the data is on", c.ID, cause)
	case cause != nil:
		return nil, c.Status(ctx.Err())
	}
	return nil, Refusal(err)
}

// IdleWarning returns a warning if a job cannot use all idle workers because it has too few lanes. Lanes are the fixed
// slices of each batch, and every worker needs at least one. Otherwise IdleWarning returns nil.
func (c *Checker) IdleWarning(op *cluster.Submit) []string {
	workers := c.Workers()
	limitedByUser := op.MaxWorkers < op.Lanes || op.Cost.Plan.Machines > 0
	if workers == nil || limitedByUser {
		return nil
	}
	free := len(workers.Free(labels.Union(op.Labels, c.State.Clone().DataLabels(op.Data))))
	if free <= op.Lanes {
		return nil
	}
	return []string{fmt.Sprintf("warning: lanes: the job can use only %d of %d free workers, because each worker needs its own lane (slice of the batch); to use all of them, use %s "+
		"and a global_batch of at least that number, which changes the result", op.Lanes, free, remedy.Set("lanes", free))}
}

// errSelfTest means that the coordinator's build failed its self-test. The job is not at fault, and the operator must
// replace that build.
var errSelfTest = errors.New("refuses to prepare data for other machines, because its self-test failed")

// MayPrepare returns errSelfTest if this build fails its self-test for encoding data. A coordinator that only listens
// on loopback is exempt, because it serves no other machines.
//
// The test is needed because the leader's checksums define a job's records. No worker could detect that the leader had
// encoded them incorrectly.
func (c *Checker) MayPrepare() error {
	if secure.Loopback(c.Listen) && secure.Loopback(c.Advertise) {
		return nil
	}
	if err := c.SelfTest(); err != nil {
		return fmt.Errorf("coordinator %s %w: %w", c.ID, errSelfTest, err)
	}
	return nil
}

// Refusal converts the reason why a job cannot be queued to a gRPC status.
func Refusal(err error) error {
	if errors.Is(err, filestore.ErrAskAgain) {
		return filestore.ErrAskAgain
	}
	if errors.Is(err, blobstore.ErrFull) {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	// The code is not Unavailable, which would make clients repeat the request for as long as the outage lasts.
	if errors.Is(err, hub.ErrUnavailable) {
		return status.Errorf(codes.FailedPrecondition, "the coordinator cannot download %v. Try again later, or upload the model's files with the job", err)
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

// NeedsUpload reports whether err is a gRPC status that asks the client to upload files.
func NeedsUpload(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		_, ok := detail.(*pb.DataMissing)
		return ok
	})
}
