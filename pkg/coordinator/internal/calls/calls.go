// Package calls serves the programs that wait for their jobs: it attaches a repeated call to its job, takes batches,
// and relays callbacks.
//
// The replicated state says which client owns a call (pkg/cluster/call.go). This package has what only the leader knows:
// whether that client is still there (leases.go), and whether its job waits for it (waits.go).
package calls

import (
	"context"
	"io"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Config connects Clients to a leader.
type Config struct {
	Files Files
	Room  func() float64 // the free bytes of the blob store
	// Read calls a function with the replicated state, and Propose changes that.
	Read    func(func(*cluster.State))
	Propose func(cluster.Op) (string, error)
	// Changed returns a channel that the next change of the state closes, or Notify.
	Changed func() <-chan struct{}
	Notify  func()
	// Status turns an error into a gRPC status.
	Status func(error) error

	// Text returns a job file, which may be in the blob store.
	Text func(ctx context.Context, inline []byte, stored cluster.Blob) ([]byte, error)
	// SameSettings reports whether two resolved jobs train the same model.
	SameSettings func(ctx context.Context, a, b []byte) bool
	// FindModel reports whether the model of a job can be downloaded, if only from a worker.
	FindModel func(context.Context, *cluster.Job) bool
	// Resumption returns the operation that resumes a job.
	Resumption func(*cluster.Job) *cluster.Resume
	// FirstRank returns the connection to rank 0 of a job, or nil if there is none now.
	FirstRank func(*cluster.Job) (grpc.ClientConnInterface, error)
	// Waited records time in which a running job has not trained.
	Waited func(*cluster.Job, time.Duration)
}

// Files is the part of filestore.Store that keeps batches.
type Files interface {
	StoreBatches(ctx context.Context, job string, f blobstore.File, crc uint32, content io.Reader) (cluster.Blob, error)
	ReadBatch(ctx context.Context, to io.Writer, j *cluster.Job, step int64, lanes batchfile.Lanes) error
}

// Clients holds the clients of one leadership.
type Clients struct {
	Config
	leases
}

// Gate checks that this node leads, and that a caller may use a job. Its errors are gRPC statuses.
type Gate interface {
	// OfOwner returns a job that the user may change, by its id or reference.
	OfOwner(ctx context.Context, id string) (*Clients, *cluster.Job, error)
	// OfWorker returns a job that the worker trains, by its key.
	OfWorker(ctx context.Context, key string) (*Clients, *cluster.Job, error)
}

// Register adds the services Calls, Feed and Supervision to a server.
func Register(server *grpc.Server, gate Gate, log *zap.Logger) {
	pb.RegisterCallsServer(server, &collection{gate: gate})
	pb.RegisterFeedServer(server, &feed{gate: gate})
	pb.RegisterSupervisionServer(server, &supervision{gate: gate, log: log})
}

func (c *Clients) job(id string) (j *cluster.Job, err error) {
	c.Read(func(s *cluster.State) { j, err = s.Job(id) })
	return j, err
}

// propose commits as much of an operation as all coordinators can read, which during an upgrade may be nothing.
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
