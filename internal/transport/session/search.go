package session

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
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

	// avoidSilentFor is how long a worker that waits for an election avoids a coordinator that was silent. It covers an
	// election whose first two rounds have no winner.
	avoidSilentFor = 15 * time.Second
)

// silenceError means that a coordinator did not answer in time, so its machine may be switched off. A worker avoids such
// a coordinator during an election.
type silenceError struct{ error }

// silentCoordinators maps the address of each coordinator that has stopped answering to the time of its last timeout.
//
// A call to a machine that is switched off lasts until it times out, which is as long as a new leader waits for its
// workers. A worker that made such a call just before the end of an election would be declared lost. A coordinator that
// fails quickly is not recorded, because asking it again costs no time.
type silentCoordinators map[string]time.Time

// record marks a coordinator as silent if a call or a session has timed out, and clears the mark if it has answered.
func (c silentCoordinators) record(address string, welcomed bool, err error) {
	switch {
	case errors.As(err, new(silenceError)):
		c[address] = time.Now()
	case welcomed || notLeader(err) != nil:
		delete(c, address)
	}
}

// skip advances a round-robin counter past the coordinators that have been silent lately, and returns its new value.
// The counter, turn, selects addresses[turn%len(addresses)].
//
// Nothing is skipped unless the remaining coordinators are a majority, because a minority cannot elect a leader. If so
// many coordinators seem silent, it is also likely that this worker's own network was down.
func (c silentCoordinators) skip(addresses []string, turn int) int {
	silent := func(address string) bool { return time.Since(c[address]) < avoidSilentFor }
	others := slices.DeleteFunc(slices.Clone(addresses), silent)
	if len(others) <= len(addresses)/2 {
		return turn
	}

	for silent(addresses[turn%len(addresses)]) {
		turn++
	}
	return turn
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
// refuses before the handshake can only send a TLS alert.
func busy(err error) bool {
	return status.Code(err) == codes.ResourceExhausted || refusal.OfTLS(err) == refusal.Busy
}

// isPermanent reports whether an error means that the coordinator has refused this worker permanently.
func isPermanent(err error) bool {
	s := status.Convert(err)
	// A "not the leader" error has the same code, but carries a detail.
	return s.Code() == codes.FailedPrecondition && len(s.Details()) == 0
}
