// Package submissions takes a job from a user's request to the queue. Start reading at the function stages in
// submit.go.
//
// Uploading and preparing the data of a job can take hours. During that time the job should be visible, count against
// its owner's quota, and survive a change of the leader. The replicated state therefore holds a submission for it (see
// cluster.Submission), which is first uploading and then preparing. Package jobcheck validates the job and encodes its
// data as shards. The shards are copied to the blob stores of a quorum, and then the job is committed with the id of
// their list, replacing the submission.
//
// A user who runs the same command again should get the earlier job, if its client is gone. The request then attaches
// to that job instead of queuing a new one. If the request's digest is already known, this happens before any data are
// read (repeated.go). Otherwise it happens after the data are prepared (queue.go).
//
// # Terms
//
//	request      a SubmitRequest. Its user and its request id identify it, so a client can retry it safely.
//	submission   the entry in the replicated state for a request that has no job yet
//	preparation  validating a job, encoding its data, and committing the job
//	detached     describes a submission that is stored with its whole request, so that it is prepared even without its client
//	call         a user's command or script that waits for a job. A repeated call is a new request, but attaches to the earlier job.
//
// # Types
//
// A [Service] lives as long as the coordinator, and has the RPC handlers. A [Manager] lives for one leadership. It
// tracks the clients of requests (requests.go), and runs the detached preparations (preparations.go).
package submissions

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/siblings"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pollEvery is the polling interval for RPCs that wait for a condition.
const pollEvery = 20 * time.Millisecond

// State is the part of the replicated state that this package reads. [replica.FSM] implements it.
type State interface {
	Clone() *cluster.State
	Read(func(*cluster.State))
	Job(id string) (*cluster.Job, error)
	Recent() []*cluster.Job
	Submissions() []*cluster.Submission
	SubmissionByID(id string) *cluster.Submission
	FindSubmission(is func(*cluster.Submission) bool) *cluster.Submission
	Admits(user, requestID string, workers int) error
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	State   State
	Propose func(cluster.Op) (id string, err error)
	Files   *filestore.Store
	Intake  *intake.Intake
	Checker *jobcheck.Checker
	Log     *zap.Logger
	// Siblings finds the jobs of other launches. It is nil outside `lockstep run`.
	Siblings *siblings.Finder
	// Now returns the wall-clock time, as it is stored in the replicated state.
	Now func() time.Time
	// Status turns an error into a gRPC status.
	Status func(error) error
	// KeepFor is how long failed and cancelled submissions stay listed; 0 means a week.
	KeepFor time.Duration
	// Temporary means that the cluster shuts down when its only client exits, so submissions need not be stored.
	Temporary bool
	// HasPeers reports whether another coordinator could become the leader.
	HasPeers func() bool

	// Leading returns the current Manager, or nil if this coordinator is not the leader.
	Leading func() *Manager
	// VerifyLeading is like Leading, but first confirms with a quorum that this coordinator is still the leader. Its
	// error is a gRPC status.
	VerifyLeading func() (*Manager, error)

	// The remaining functions are provided by the coordinator's Jobs service. Their errors are gRPC statuses.

	// Survey describes the workers that a job may use; see planning.Surveyor.
	Survey func(context.Context, *pb.SurveyRequest) (*survey.Cluster, error)
	// EstimateBenchmark estimates the step time for each number of workers. It returns nil if the request is not a
	// benchmark.
	EstimateBenchmark func(context.Context, *pb.SubmitRequest, *cluster.Submit) (*pb.BenchmarkEstimate, error)
	// Attach returns the existing job that a repeated request should continue, or an empty id if the request needs a
	// new job. See calls.Clients.Attach.
	Attach func(context.Context, *pb.SubmitRequest, *cluster.Submit) (id string, retry bool, err error)
	// CheckOwner returns an error if the calling user may not change a job or a submission.
	CheckOwner func(ctx context.Context, id string) error
	// Audit adds an entry to the job's log that records which user made the given change.
	Audit func(ctx context.Context, job, change string)
	// Wake makes the scheduling loop run soon.
	Wake func()
}

// Service handles the job submissions that one coordinator receives.
type Service struct {
	Config
	// Invalid and OverLimit count rejected submissions for the metrics: those with an invalid job, and those that
	// exceeded a quota or the disk space.
	Invalid, OverLimit atomic.Int64
}

// Register adds the services Uploads, Submissions and Pending to a server. The caller must route Jobs.Submit to [Service.Submit].
func (s *Service) Register(server *grpc.Server) {
	pb.RegisterUploadsServer(server, &uploadsServer{Service: s})
	pb.RegisterSubmissionsServer(server, &progressServer{Service: s})
	pb.RegisterPendingServer(server, &pendingServer{Service: s})
}

// Manager holds the leader's unreplicated information about submissions: their progress, and whether their clients are
// still connected.
type Manager struct {
	*Service
	ctx      context.Context // is canceled when the leadership ends
	requests requests
}

// NewManager returns a Manager for a leadership that ends when ctx is canceled. The caller must run
// [Manager.Supervise].
func (s *Service) NewManager(ctx context.Context) *Manager {
	return &Manager{Service: s, ctx: ctx, requests: requests{byKey: map[requestKey]*request{}}}
}

// Attend marks the client of a request as connected, until the returned function is called. Progress that is reported
// to the returned context is shown to that client.
func (m *Manager) Attend(ctx context.Context, requestID string) (_ context.Context, leave func()) {
	return m.requests.attend(ctx, callKey(ctx, requestID))
}
