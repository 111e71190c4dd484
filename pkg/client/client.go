// Package client is the Go SDK for lockstep clusters. The lockstep command is built on it.
//
//	c, err := client.New(client.Config{Coordinators: []string{"10.0.0.1:7400", "10.0.0.2:7400"}})
//	…
//	defer c.Close()
//	answer, err := c.Submit(ctx, &pb.SubmitRequest{JobYaml: text, FileName: "job.yaml", DataRoot: "/data"})
//	…
//	err = c.Watch(ctx, id, func(r *pb.WatchResponse) error { … })
//
// # Failover
//
// A cluster is managed by a group of coordinators, one of which is the Raft leader. The client can talk to any of them,
// because followers forward calls to the leader. It uses the first coordinator that can reach a leader. If that
// coordinator fails, the client looks for another one, until the context ends or no attempt has made progress for
// Config.Patience.
//
// Every call is safe to retry: Submit carries a request ID that prevents duplicates, and the other calls can simply be
// repeated. Watch, Logs and Download resume where they were interrupted. Once the cluster has responded to this client,
// these three, uploads and submissions also wait out longer outages; see Config.ReconnectTimeout.
//
// # Job IDs
//
// A cluster that is restored to an earlier state may give an ID that it had already used to a new job. A Client
// protects against that for every job or search that it has submitted or watched: the ID keeps referring to the
// original. If the cluster no longer has the original, calls fail with the code NotFound.
package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	defaultPatience = 10 * time.Second
	retryPause      = 100 * time.Millisecond
	connectTimeout  = 2 * time.Second
	maxMessage      = 64 << 20 // bytes
)

// ErrUnreachable means that no coordinator responded within Config.Patience or Config.ReconnectTimeout. Check the
// addresses, and check that a quorum of the coordinators is running.
var ErrUnreachable = errors.New("no coordinator answers")

// Config specifies how a Client connects to the cluster.
type Config struct {
	// Coordinators lists the coordinators' addresses, as host:port. One address is enough, but with several, calls
	// survive the loss of any single coordinator.
	Coordinators []string
	// Security holds the certificate paths for a cluster that uses mutual TLS. The zero value connects without
	// encryption.
	Security Security
	// Patience is how long a call is retried while no coordinator responds. Zero means 10 s. It should be longer than a
	// leader election, which takes about two seconds.
	Patience time.Duration
	// ReconnectTimeout is how long SendFiles, Submit, SubmitSearch, Watch, WatchSearch, downloads and Logs with follow
	// wait for the cluster during an outage. A negative value means no limit.
	//
	// Zero means that Patience applies until the cluster has first responded to this client, so that a wrong address
	// fails quickly. After that, Patience still applies if it is set, and otherwise there is no limit.
	ReconnectTimeout time.Duration
	// OnOutage, if not nil, is called with the error when calls have been failing for a few seconds, and with nil when
	// the cluster responds again. It must not block, and it must not call the Client.
	OnOutage func(cause error)
}

// Security holds the paths of the files for mutual TLS, which `lockstep certs` creates. CA is the certificate of the
// certificate authority. Cert and Key are this program's certificate and private key.
//
// If Proxy is true, the client connects through the proxy in the HTTPS_PROXY environment variable. Insecure applies
// only to servers, so clients should leave it false.
type Security = secure.Config

// Client talks to one cluster. It is safe for concurrent use.
type Client struct {
	addresses []string
	security  Security
	conns     []*grpc.ClientConn // one for each address
	patience  time.Duration
	known     references
	owned     byID[ownership]

	reconnectTimeout time.Duration
	contact          contact

	mu     sync.Mutex // mu guards the fields below.
	use    int        // index of the connection to try first
	probed bool       // probed is true if the preferred connection, conns[use], has reached a leader and has not failed since.
}

// New returns a Client, which the caller must Close. New does not connect to the cluster yet, so an error always means
// that conf is invalid.
func New(conf Config) (*Client, error) {
	if len(conf.Coordinators) == 0 {
		return nil, errors.New("no coordinators are configured: give at least one address, host:port")
	}
	options, err := secure.DialOptions(secure.ForTransfers(conf.Security))
	if err != nil {
		return nil, err
	}

	c := &Client{
		addresses:        conf.Coordinators,
		security:         conf.Security,
		patience:         cmp.Or(conf.Patience, defaultPatience),
		reconnectTimeout: cmp.Or(conf.ReconnectTimeout, conf.Patience),
		contact:          contact{onOutage: conf.OnOutage},
	}
	if conf.ReconnectTimeout < 0 || c.reconnectTimeout == 0 {
		c.reconnectTimeout = math.MaxInt64
	}
	c.contact.reached.Store(conf.ReconnectTimeout != 0)

	options = append(options, grpc.WithStatsHandler(&c.contact))
	for _, a := range conf.Coordinators {
		conn, err := dial(a, options)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("coordinator address %q: %w", a, err)
		}
		c.conns = append(c.conns, conn)
	}
	return c, nil
}

func dial(address string, options []grpc.DialOption) (*grpc.ClientConn, error) {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return nil, fmt.Errorf("expected host:port: %w", err)
	}
	return grpc.NewClient(address, append([]grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			MinConnectTimeout: connectTimeout,
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 500 * time.Millisecond},
		}),
	}, options...)...)
}

// Close aborts all calls in progress and closes the connections.
func (c *Client) Close() error {
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// Jobs returns all jobs, oldest first.
func (c *Client) Jobs(ctx context.Context) (all []*pb.Job, err error) {
	all, _, err = c.list(ctx, false, false)
	return all, err
}

// RecentJobs returns the jobs that have not been archived, oldest first, and the number of archived jobs.
func (c *Client) RecentJobs(ctx context.Context) (recent []*pb.Job, archived int64, err error) {
	return c.list(ctx, true, false)
}

// JobSummaries is like [Client.RecentJobs], but omits each job's YAML file, which may be large. If all is true, it also
// returns the archived jobs.
func (c *Client) JobSummaries(ctx context.Context, all bool) (jobs []*pb.Job, archived int64, err error) {
	return c.list(ctx, !all, true)
}

func (c *Client) list(ctx context.Context, recent, withoutSpec bool) (all []*pb.Job, archived int64, err error) {
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		all = nil
		for after := uint64(0); ; {
			answer, err := jobs.List(ctx, &pb.ListRequest{Paged: true, After: after, Recent: recent, WithoutSpec: withoutSpec})
			all, archived = append(all, answer.GetJobs()...), answer.GetArchived()
			after = answer.GetNext()
			if err != nil || after == 0 {
				return err
			}
		}
	})
	return all, archived, err
}

// Job returns one job, or an Error with the code NotFound.
func (c *Client) Job(ctx context.Context, id string) (job *pb.Job, err error) {
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		answer, err := jobs.Get(ctx, &pb.GetRequest{JobId: c.known.of(id)})
		job = answer.GetJob()
		return err
	})
	return job, err
}

// Cancel cancels a job and returns its updated state.
func (c *Client) Cancel(ctx context.Context, id string) (job *pb.Job, err error) {
	return c.cancel(ctx, &pb.CancelRequest{JobId: c.known.of(id)})
}

func (c *Client) cancel(ctx context.Context, r *pb.CancelRequest) (job *pb.Job, err error) {
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		answer, err := jobs.Cancel(ctx, r)
		job = answer.GetJob()
		return err
	})
	return job, err
}

// Delete deletes a job that has ended, along with its checkpoints and its model.
func (c *Client) Delete(ctx context.Context, id string) error {
	return c.history(ctx, func(ctx context.Context, history pb.HistoryClient) error {
		_, err := history.Delete(ctx, &pb.DeleteRequest{JobId: c.known.of(id)})
		return err
	})
}

// Resume requeues a cancelled or failed job and returns its updated state. It also unblocks a job that is waiting for a
// checkpoint which only disconnected workers have: the job then continues without that checkpoint.
func (c *Client) Resume(ctx context.Context, id string) (job *pb.Job, err error) {
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		answer, err := jobs.Resume(ctx, &pb.ResumeRequest{JobId: c.known.of(id)})
		job = answer.GetJob()
		return err
	})
	return job, err
}

// Nodes lists the coordinators and workers.
func (c *Client) Nodes(ctx context.Context) (nodes *pb.NodesResponse, err error) {
	err = c.call(ctx, func(ctx context.Context, jobs pb.JobsClient) error {
		nodes, err = jobs.Nodes(ctx, &pb.NodesRequest{})
		return err
	})
	return nodes, err
}

// Describe returns a description of a job's neural network and data. Once the job has succeeded, the response also
// includes an evaluation of the model on the test data. The first call that includes the evaluation may take up to 5%
// of the training time.
func (c *Client) Describe(ctx context.Context, id string) (d *pb.DescribeResponse, err error) {
	err = c.history(ctx, func(ctx context.Context, history pb.HistoryClient) error {
		d, err = history.Describe(ctx, &pb.DescribeRequest{JobId: c.known.of(id)})
		return err
	})
	return d, err
}

// Trace returns a timeline of what one worker did during the most recent steps of a job.
func (c *Client) Trace(ctx context.Context, id, worker string) (t *pb.TraceResponse, err error) {
	err = c.history(ctx, func(ctx context.Context, history pb.HistoryClient) error {
		t, err = history.Trace(ctx, &pb.TraceRequest{JobId: c.known.of(id), WorkerId: worker})
		return err
	})
	return t, err
}

// Error is an error that a coordinator returned. Its message is meant for users.
type Error struct {
	// Code classifies the error. For example, it is InvalidArgument for an invalid job, NotFound for an unknown job,
	// and FailedPrecondition if the job's current state does not allow the call.
	Code    codes.Code
	Message string
	// DataMissing is true if Submit failed because the coordinators do not have the job's data files. Use SendData to
	// upload them.
	DataMissing bool
}

func (e *Error) Error() string { return e.Message }

// fromStatus converts a gRPC status error into an *Error. It returns all other errors, including those from the
// caller's callbacks, unchanged.
func fromStatus(err error) error {
	var own callerError
	if err == nil || errors.As(err, &own) {
		return err
	}
	s, ok := status.FromError(err)
	if !ok {
		return err
	}

	refusal := &Error{Code: s.Code(), Message: s.Message()}
	for _, detail := range s.Details() {
		switch detail.(type) {
		case *pb.DataMissing:
			refusal.DataMissing = true
		case *pb.Replaced:
			return fmt.Errorf("%w: %w", ErrReplaced, refusal)
		}
	}
	if leaderless(err) {
		return leaderlessError{refusal}
	}
	return refusal
}

// leaderlessError wraps the *Error that a coordinator returns when the cluster has no leader.
type leaderlessError struct{ error }

func (e leaderlessError) Unwrap() error { return e.error }

// Leaderless is a marker method that lets other packages recognize this error with errors.As.
func (leaderlessError) Leaderless() {}

// unavailable reports whether err means that the coordinator is down or cannot reach a leader. The call may then
// succeed at another coordinator.
func unavailable(err error) bool {
	var own callerError
	return !errors.As(err, &own) && status.Code(err) == codes.Unavailable
}

// leaderless reports whether err means that the coordinator waited for a leader election, but no leader was elected.
func leaderless(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(d any) bool {
		n, ok := d.(*pb.NotLeader)
		return ok && n.None
	})
}
