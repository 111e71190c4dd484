// Package submissions takes a job from a user's request to the queue. Start reading at the function stages in submit.go.
//
// Uploading and preparing the data of a job can take hours. The job should be visible meanwhile, count against the limits of its
// owner, and survive a change of the leader. The replicated state therefore has a submission for it (see cluster.Submission), which
// is first uploading and then preparing. When the check has succeeded (package jobcheck), the job replaces its submission.
//
// # Terms
//
//	request      a SubmitRequest. Its user and its request id identify it, so a client can retry it safely.
//	submission   the entry in the replicated state for a request that has no job yet
//	preparation  the check of a job and its data, and the commands that then queue it
//	detached     a submission that is stored with its whole request, so that it is prepared even if its client has gone
//	call         one run of a user's command or script. A repeated call is a new request, but attaches to the job of the first.
//
// # Types
//
// A [Service] lives as long as the coordinator, and has the RPC handlers. A [Manager] lives for one leadership. It tracks the
// clients of requests (requests.go), and runs the detached preparations (preparations.go).
package submissions

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pollEvery is the time between two looks at a condition that a call waits for.
const pollEvery = 20 * time.Millisecond

// State is the part of the replicated state that submissions read; see replica.FSM.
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

// Config connects a Service to a coordinator.
type Config struct {
	State   State
	Propose func(cluster.Op) (id string, err error)
	Files   *filestore.Store
	Intake  *intake.Intake
	Checker *jobcheck.Checker
	Log     *zap.Logger
	// Now returns the wall-clock time, as it is stored in the replicated state.
	Now func() time.Time
	// Status turns an error into a gRPC status.
	Status func(error) error
	// KeepFor is how long failed and cancelled submissions stay listed; 0 means a week.
	KeepFor time.Duration
	// Temporary means that the cluster ends with its only client, so that submissions need not be stored.
	Temporary bool
	// HasPeers reports whether another coordinator could become the leader.
	HasPeers func() bool

	// Leading returns the Manager of the current leadership, or nil if this coordinator does not lead.
	Leading func() *Manager
	// VerifyLeading returns the same Manager once a quorum has confirmed the leadership. Its error is a gRPC status.
	VerifyLeading func() (*Manager, error)

	// The remaining functions are those of the Jobs service. Their errors are gRPC statuses.

	// Survey describes the workers that a job may use; see planning.Surveyor.
	Survey func(context.Context, *pb.SurveyRequest) (*survey.Cluster, error)
	// EstimateBenchmark returns nil unless the request has a benchmark.
	EstimateBenchmark func(context.Context, *pb.SubmitRequest, *cluster.Submit) (*pb.BenchmarkEstimate, error)
	// Attach returns the job of an earlier call that this one repeats, or no id; see calls.Clients.Attach.
	Attach func(context.Context, *pb.SubmitRequest, *cluster.Submit) (id string, retry bool, err error)
	// CheckOwner returns an error if the calling user may not change a job or a submission.
	CheckOwner func(ctx context.Context, id string) error
	// Audit records in the log of a job what the calling user did to it.
	Audit func(ctx context.Context, job, change string)
	// Wake makes the scheduling loop run soon.
	Wake func()
}

// Service receives the submissions of one coordinator.
type Service struct {
	Config
	// Invalid and OverLimit count the refused submissions, by cause, for the metrics.
	Invalid, OverLimit atomic.Int64
}

// Register adds the services Uploads, Submissions and Pending to a server. The caller must route Jobs.Submit to [Service.Submit].
func (s *Service) Register(server *grpc.Server) {
	pb.RegisterUploadsServer(server, &uploadsServer{Service: s})
	pb.RegisterSubmissionsServer(server, &progressServer{Service: s})
	pb.RegisterPendingServer(server, &pendingServer{Service: s})
}

// Manager holds what only the leader knows about submissions: their progress, and whether their clients are still there.
type Manager struct {
	*Service
	ctx      context.Context // ends with the leadership
	requests requests
}

// NewManager returns the Manager of a leadership that ends with ctx. The caller must run [Manager.Supervise].
func (s *Service) NewManager(ctx context.Context) *Manager {
	return &Manager{Service: s, ctx: ctx, requests: requests{byKey: map[requestKey]*request{}}}
}

// Attend counts a call as the client of a request until leave is called. Progress that is reported to the returned context
// is shown to that client.
func (m *Manager) Attend(ctx context.Context, requestID string) (_ context.Context, leave func()) {
	return m.requests.attend(ctx, callKey(ctx, requestID))
}
