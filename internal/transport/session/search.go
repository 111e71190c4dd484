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
	// The backoff between attempts doubles from backoffMin to backoffMax, which is well below the time
	// for which a new leader waits for its workers.
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second

	// MaxBusyBackoff is the longest backoff after a coordinator was too busy to admit the worker. The leader
	// declares no worker lost until those that it has refused have had the time to return.
	MaxBusyBackoff = 4 * time.Second
	// maxBusyAttempts is the number of such refusals after which the worker tries the next coordinator.
	maxBusyAttempts = 5
)

// backoff is exponential backoff with jitter.
type backoff struct{ first, limit, last time.Duration }

// next returns the next pause, which is random within the upper half of the interval.
func (b *backoff) next() time.Duration {
	b.last = min(max(2*b.last, b.first), b.limit)
	return b.last/2 + rand.N(b.last/2)
}

// conns keeps the connections to coordinators that have answered, while a worker looks for the leader. Asking
// again then needs no TLS handshake, which is most of what an attempt costs both sides.
type conns map[string]*grpc.ClientConn

// take removes the connection to an address from c and returns it, or else returns a new one.
func (c conns) take(address string, options []grpc.DialOption) (*grpc.ClientConn, error) {
	if conn := c[address]; conn != nil {
		delete(c, address)
		return conn, nil
	}
	return grpc.NewClient(address, append([]grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		// With windows of fixed size, gRPC sends no ping after each message of the coordinator.
		grpc.WithStaticStreamWindowSize(window),
		grpc.WithStaticConnWindowSize(window),
	}, options...)...)
}

// put keeps a connection if the error of its attempt is an answer that may change soon, and closes it otherwise.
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

// notLeader returns the detail with which a coordinator says that it does not lead, or nil.
func notLeader(err error) *pb.NotLeader {
	for _, d := range status.Convert(err).Details() {
		if n, ok := d.(*pb.NotLeader); ok {
			return n
		}
	}
	return nil
}

// busy reports whether a coordinator had no time for this worker. If it refuses before the handshake, it can only
// send an alert of TLS, of which gRPC keeps the text.
func busy(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || strings.Contains(err.Error(), "remote error: tls: internal error")
}

// final reports whether err refuses this worker for good.
func final(err error) bool {
	s := status.Convert(err)
	return s.Code() == codes.FailedPrecondition && len(s.Details()) == 0 // not NotLeader
}
