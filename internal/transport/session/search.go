package session

import (
	"math/rand/v2"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// The backoff between connection attempts doubles from backoffMin to backoffMax. The maximum is well below the
	// grace period that a new leader gives its workers to reconnect.
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second

	// MaxBusyBackoff is the longest that a worker waits before retrying a coordinator that was too busy to admit it.
	// The leader does not declare any worker lost until the workers that it turned away have had time to return.
	MaxBusyBackoff = 4 * time.Second
	// maxBusyAttempts is the number of refusals from a busy coordinator after which the worker tries the next one.
	maxBusyAttempts = 5

	// avoidFailedFor is how long a worker that waits for an election avoids a coordinator that has failed. It covers an
	// election whose first two rounds have no winner.
	avoidFailedFor = 15 * time.Second
)

// rotation chooses the coordinator that a worker asks next. It normally takes the addresses in turn.
//
// A call to a machine that is switched off takes until it times out, which is as long as a new leader waits for its
// workers. A worker that makes such a call just before an election ends is therefore declared lost. So during an
// election, the rotation skips the coordinators that have failed lately. If one of them returns and wins, the others
// redirect the worker to it.
type rotation struct {
	turn     int
	failedAt map[string]time.Time // by address
}

// record notes how a call or session ended. Anything but the answer that the coordinator does not lead is a failure.
func (r *rotation) record(address string, err error) {
	if notLeader(err) != nil {
		delete(r.failedAt, address)
	} else {
		r.failedAt[address] = time.Now()
	}
}

// next returns the address whose turn it is. If an election may be under way, it skips the coordinators that have
// failed lately, unless all of them have.
func (r *rotation) next(addresses []string, electing bool) string {
	for skipped := 0; ; skipped++ {
		address := addresses[r.turn%len(addresses)]
		r.turn++

		failed := time.Since(r.failedAt[address]) < avoidFailedFor
		if !electing || !failed || skipped == len(addresses) {
			return address
		}
	}
}

// backoff is exponential backoff with jitter.
type backoff struct{ first, limit, last time.Duration }

// next doubles the backoff interval up to its limit, and returns a random pause in the upper half of that interval.
func (b *backoff) next() time.Duration {
	b.last = min(max(2*b.last, b.first), b.limit)
	return b.last/2 + rand.N(b.last/2)
}

// conns caches connections to coordinators by address while a worker searches for the leader. Asking a coordinator
// again then needs no TLS handshake, which is most of the cost of an attempt for both sides.
type conns map[string]*grpc.ClientConn

// take removes the cached connection to an address and returns it. If there is none, take creates a new connection.
func (c conns) take(address string, options []grpc.DialOption) (*grpc.ClientConn, error) {
	if conn := c[address]; conn != nil {
		delete(c, address)
		return conn, nil
	}
	return grpc.NewClient(address, append([]grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		// Fixed window sizes keep gRPC from sending a ping after each message from the coordinator.
		grpc.WithStaticStreamWindowSize(window),
		grpc.WithStaticConnWindowSize(window),
	}, options...)...)
}

// put caches a connection if the coordinator answered that it is busy or is not the leader, since that may change soon.
// Otherwise put closes the connection.
func (c conns) put(address string, conn *grpc.ClientConn, err error) {
	if notLeader(err) != nil || status.Code(err) == codes.ResourceExhausted {
		c[address] = conn
	} else {
		conn.Close()
	}
}

func (c conns) close() {
	for _, conn := range c {
		conn.Close()
	}
	clear(c)
}

// notLeader returns the NotLeader detail of a gRPC error, or nil if the error has none. A coordinator attaches this
// detail when it is not the leader.
func notLeader(err error) *pb.NotLeader {
	for _, d := range status.Convert(err).Details() {
		if n, ok := d.(*pb.NotLeader); ok {
			return n
		}
	}
	return nil
}

// busy reports whether an error means that the coordinator was too busy to admit this worker. A coordinator that
// refuses before the handshake can only send a TLS alert, and gRPC preserves only the alert's text.
func busy(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || strings.Contains(err.Error(), "remote error: tls: internal error")
}

// isPermanent reports whether an error means that the coordinator has refused this worker permanently.
func isPermanent(err error) bool {
	s := status.Convert(err)
	// A "not the leader" error has the same code, but carries a detail.
	return s.Code() == codes.FailedPrecondition && len(s.Details()) == 0
}
