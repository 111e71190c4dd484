// Package jobcheck turns a request to submit a job into the command that queues the job.
//
// The check reads the job file, fills in its defaults, and prepares its training data as shards. Package intake does that work in
// a child process, so that bad input cannot harm the coordinator. This package finds the files for it, which can be in three places:
//
//   - on the coordinator's own disks, as far as the user may read them (files.go);
//   - in the blob store, because the client has uploaded them (files.go, upload.go);
//   - in a named dataset of the cluster (dataset.go).
//
// A check can take minutes, so only a few run at once, and idle workers help (package encoders). A check commits no job.
// Package submissions does that for the jobs of users, and package hpsearch for the trials of a search.
package jobcheck

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/encoders"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// State is the part of the replicated state that a Checker reads; see replica.FSM.
type State interface {
	Clone() *cluster.State
	FindSubmission(is func(*cluster.Submission) bool) *cluster.Submission
}

// Workers is what the leader knows about its workers; see sessions.Table and planning.Surveyor.
type Workers interface {
	Free(requiredLabels string) []*pb.Hello
	Fits(*cluster.Submit) error
	Available(ctx context.Context, requiredLabels string) *survey.Cluster
}

// Config connects a Checker to a coordinator.
type Config struct {
	// These are the settings of the same names in coordinator.Config.
	ID, Listen, Advertise    string
	Threads                  int
	SubmitTimeout            time.Duration
	SharedCache, BaseInPlace bool

	// Cache is the directory for prepared datasets.
	Cache string
	// Parallel is the number of jobs whose data are prepared at once; see intake.Queue.Slots.
	Parallel int
	// SelfTest returns an error if this build of the program prepares data wrongly.
	SelfTest func() error
	// LocalFiles returns the files of this machine that the jobs of a user may read.
	LocalFiles func(secure.Role) intake.Files

	Intake *intake.Intake
	Files  *filestore.Store
	State  State
	Log    *zap.Logger
	// Workers returns nil while this coordinator does not lead.
	Workers    func() Workers
	DialWorker encoders.DialFunc
	// CanQueue returns an error unless all coordinators can read a job. During an upgrade some may not.
	CanQueue func(context.Context, *cluster.Submit) error
	// Status turns an error into a gRPC status.
	Status func(error) error
}

// Checker checks the jobs that one coordinator receives.
type Checker struct {
	Config
	// Prepare is Receive, unless a test has replaced it.
	Prepare func(context.Context, *pb.SubmitRequest) (*intake.Checked, error)

	queue intake.Queue
}

// New returns a Checker.
func New(conf Config) *Checker {
	c := &Checker{Config: conf, queue: intake.Queue{Slots: conf.Parallel}}
	c.Prepare = c.Receive
	return c
}

// Check reads the data of a submitted job, for as long as that advances. Its error is a gRPC status.
func (c *Checker) Check(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
	ctx, cancel := progress.WithStallTimeout(ctx, c.SubmitTimeout)
	defer cancel()
	op, err := c.Prepare(ctx, r)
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
		return nil, status.Errorf(codes.DeadlineExceeded, "coordinator %s reads the job's data: %v; check the disk or network that the data is on", c.ID, cause)
	case cause != nil:
		return nil, c.Status(ctx.Err())
	}
	return nil, Refusal(err)
}

// IdleWarning returns a note if a job has too few lanes for the workers that are free, or else nil.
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
	return []string{fmt.Sprintf("warning: lanes: the job can use only %d of %d free workers, one per lane; to allow all, use %s "+
		"and a global_batch of at least that, which changes the result", op.Lanes, free, remedy.Set("lanes", free))}
}

// errSelfTest means that the leader's build is at fault, and not the job: replace that build.
var errSelfTest = errors.New("prepares no records for other machines")

// MayPrepare returns errSelfTest if other machines could get records from a build that fails its self-test.
// The leader's checksums define the records of a job, so no worker would notice a difference.
func (c *Checker) MayPrepare() error {
	if secure.Loopback(c.Listen) && secure.Loopback(c.Advertise) {
		return nil
	}
	if err := c.SelfTest(); err != nil {
		return fmt.Errorf("coordinator %s %w: %w", c.ID, errSelfTest, err)
	}
	return nil
}

// Refusal returns the status of a job that cannot be queued.
func Refusal(err error) error {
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
