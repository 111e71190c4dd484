// Package calls is the leader's side of the client programs that wait for their jobs, such as a Python script. It
// reconnects a restarted client with its job, receives the batches that a client sends, and relays callbacks.
//
// # Calls and leases
//
// A call is a user's request to train a job and to receive its result. The program that made the call is its client. A
// call outlasts its client: if the user repeats the call, the new client attaches to the existing job, which means that
// it takes the job over.
//
//   - Two requests are the same call if they have the same user, attach key, data and resolved settings. The number of
//     workers may differ. A call with "machines: all" keeps the plan that it got first (attach.go).
//   - A repeated call continues its newest job that has no client, unless a later job supersedes that one. For example,
//     a job whose result was collected supersedes all earlier jobs of the call (attach.go).
//   - Each client gets a lease, which is a fencing token stored in Raft. The client with the highest lease owns the job,
//     and the others can only watch it (owner.go, internal/cluster/call.go).
//   - The owner's requests renew its lease. Only the leader tracks that, in memory. Once the lease has lapsed, a repeated
//     call may attach (leases.go).
//   - A call ends when its owner has collected the result: the model and, if requested, the optimizer's state.
//
// # Jobs that depend on their client
//
// A supervised job pauses after each epoch, and optionally after certain steps, until the client's callback has decided
// whether to continue. The leader relays the client's polls to the job's first worker, rank 0 (supervision.go).
//
// A fed job gets its batches from the client during training. The client uploads them in files called shards, and the
// coordinators buffer them until a durable checkpoint covers them (feed.go, internal/cluster/feed.go).
//
// The leader tracks whether such a job is waiting for its client, so that the scheduler can suspend it (waits.go). What
// the job waits for is recorded as a typed cluster.Cause. The job's Reason is only text for people.
package calls

import (
	"context"
	"io"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Config provides the parts of the leader that [Clients] depends on.
type Config struct {
	Files Files
	Room  func() float64 // Room returns the free space of the blob store in bytes.
	// Read calls a function with the replicated state. Propose commits an operation that changes the state.
	Read    func(func(*cluster.State))
	Propose func(cluster.Op) (string, error)
	// Changed returns a channel that is closed when the replicated state next changes, or when Notify is called.
	Changed func() <-chan struct{}
	Notify  func()
	// Status turns an error into a gRPC status.
	Status func(error) error
	// KeepsOptimizers keeps the optimizer's final state of a job even after its client has collected it.
	KeepsOptimizers bool

	// Text returns the content of a job file. For a small file, the argument inline already holds the content. A large
	// file is read from the blob store.
	Text func(ctx context.Context, inline []byte, stored cluster.Blob) ([]byte, error)
	// SameSettings reports whether two resolved jobs train the same model.
	SameSettings func(ctx context.Context, a, b []byte) bool
	// FindModel reports whether the model of a job can be downloaded from any coordinator or worker.
	FindModel func(context.Context, *cluster.Job) bool
	// Resumption returns the operation that resumes a job.
	Resumption func(*cluster.Job) *cluster.Resume
	// FirstRank returns a connection to the job's first worker (rank 0), or nil if the job currently has none.
	FirstRank func(*cluster.Job) (grpc.ClientConnInterface, error)
	// Waited records that a running job has spent the given time waiting instead of training.
	Waited func(*cluster.Job, time.Duration)
}

// Files is the part of filestore.Store that stores and reads the batches that clients send.
type Files interface {
	StoreBatches(ctx context.Context, job string, f blobstore.File, crc uint32, content io.Reader) (cluster.Blob, error)
	ReadBatch(ctx context.Context, to io.Writer, j *cluster.Job, step int64, lanes batchfile.Lanes) error
}

// Clients tracks and serves the client programs that wait for their jobs. Its state is not replicated, and lasts only
// as long as this node stays the leader.
type Clients struct {
	Config
	leases
}

// Gate authorizes requests. Its methods check that this node is the leader and that the caller may access the job.
// Their errors are gRPC statuses.
type Gate interface {
	// OfOwner looks up a job by its id or another reference to it, and checks that the calling user may change the job.
	OfOwner(ctx context.Context, id string) (*Clients, *cluster.Job, error)
	// OfWorker looks up a job by its key, and checks that the calling worker is training the job.
	OfWorker(ctx context.Context, key string) (*Clients, *cluster.Job, error)
}

// Register adds the Calls, Feed and Supervision services to a gRPC server.
func Register(server *grpc.Server, gate Gate, log *zap.Logger) {
	pb.RegisterCallsServer(server, &collection{gate: gate})
	pb.RegisterFeedServer(server, &feed{gate: gate})
	pb.RegisterSupervisionServer(server, &supervision{gate: gate, log: log})
}

func (c *Clients) job(id string) (j *cluster.Job, err error) {
	c.Read(func(s *cluster.State) { j, err = s.Job(id) })
	return j, err
}

// propose commits op, leaving out the fields that not all coordinators can read yet. During a rolling upgrade the whole
// operation may be too new. In that case propose does nothing and returns nil.
func (c *Clients) propose(op cluster.Op) error {
	var readable bool
	c.Read(func(s *cluster.State) {
		s.Trim(op)
		readable = s.Allows(op) == nil
	})
	if !readable {
		return nil
	}

	_, err := c.Propose(op)
	return err
}
