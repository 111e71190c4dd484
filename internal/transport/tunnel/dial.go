package tunnel

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// AnswerTimeout is how long to wait for a worker that cannot be dialed directly to open a connection back, after it
	// has been asked to.
	AnswerTimeout = 7 * time.Second
	// connectPatience is how long a direct TCP connection may take before a tunnel is tried instead. nearbyPatience is
	// the shorter timeout for a worker that the leader cannot reach. Only machines behind the same NAT can connect to
	// such a worker directly.
	connectPatience = 2 * time.Second
	nearbyPatience  = 200 * time.Millisecond
	// silentFor is how long direct connections to an address are skipped after one has timed out, provided that tunnels
	// keep working.
	silentFor = 10 * time.Minute
)

type peerKey struct{ id, address string }

// route caches whether another worker can be reached directly at its address.
type route struct {
	identified  bool // identified is true if the expected worker has answered at the address.
	silentUntil time.Time
}

func (e *Endpoint) routeTo(m *pb.Member) route {
	e.routesMu.Lock()
	defer e.routesMu.Unlock()
	return e.routes[peerKey{m.WorkerId, m.Address}]
}

func (e *Endpoint) setRoute(m *pb.Member, r route) {
	e.routesMu.Lock()
	defer e.routesMu.Unlock()
	e.routes[peerKey{m.WorkerId, m.Address}] = r
}

// Direct reports whether the given worker is known to answer at its own address, so that connecting to it does not need
// the leader. It is false before the first connection, and after a connection has failed.
func (e *Endpoint) Direct(m *pb.Member) bool { return e.routeTo(m).identified }

// Dialer returns a dialer that connects to the given worker, either directly or through a tunnel.
func (e *Endpoint) Dialer(m *pb.Member) secure.Dialer { return dialer{e, m} }

// NewClient returns a gRPC client that calls the given worker, either directly or through a tunnel.
func (e *Endpoint) NewClient(m *pb.Member, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return NewClient(m.Address, e.Dialer(m), append(options, e.conf.ToWorkers...))
}

type dialer struct {
	e  *Endpoint
	to *pb.Member
}

// DialContext implements secure.Dialer.
func (d dialer) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	return d.e.connect(ctx, d.to,
		func() (net.Conn, error) { return d.e.conf.Direct.DialContext(ctx, "tcp", d.to.Address) },
		func() (net.Conn, error) { return d.e.request(ctx, d.to) })
}

// connect opens a connection to a worker with one of two callbacks. It uses the first if the worker answers at its own
// address, and otherwise the second. After any error it forgets whether the worker is directly reachable, so that the
// next attempt probes the address again.
func (e *Endpoint) connect(ctx context.Context, m *pb.Member, direct, indirect func() (net.Conn, error)) (conn net.Conn, err error) {
	r := e.routeTo(m)
	problem := errors.New("a recent attempt to connect to the worker directly got no answer")
	if !r.identified && time.Now().After(r.silentUntil) {
		r, problem = e.check(ctx, m)
	}
	if r.identified {
		conn, err = direct()
	} else if conn, err = indirect(); err != nil {
		err = fmt.Errorf("%w; connecting through the leader failed too: %v", problem, err)
	}
	if err != nil {
		r = route{}
	}
	e.setRoute(m, r)
	return conn, err
}

// check probes whether a worker answers at its address. After a timeout, the returned route marks the address as one to
// skip for a while. A quick failure is not recorded, because trying again costs little.
func (e *Endpoint) check(ctx context.Context, m *pb.Member) (route, error) {
	began, patience := time.Now(), connectPatience
	if m.Origin != "" && !secure.Loopback(m.Address) {
		patience = nearbyPatience
	}
	err := Identify(ctx, e.conf.Direct, e.conf.ToWorkers, m.Address, &pb.IdentifyRequest{WorkerId: m.WorkerId}, patience)
	if err != nil && time.Since(began) >= patience {
		return route{silentUntil: time.Now().Add(silentFor)}, err
	}
	return route{identified: err == nil}, err
}

// request asks the leader to make a worker call back, and returns the resulting tunnel. The worker connects either
// directly to this endpoint or through a relay on the leader.
func (e *Endpoint) request(ctx context.Context, m *pb.Member) (net.Conn, error) {
	r := Request{Ticket: rand.Text(), Callee: m.WorkerId, Caller: e.conf.ID, Incarnation: e.conf.Incarnation}
	answer, done := e.Expect(r.Ticket)
	defer done()
	ctx, cancel := context.WithTimeoutCause(ctx, AnswerTimeout, fmt.Errorf("no answer within %s", AnswerTimeout))
	defer cancel()
	var relayed net.Conn
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		relayed, err = e.atLeader(ctx, pb.TunnelsClient.Open, r)
	}()
	select {
	case <-ended:
		return relayed, err
	case conn := <-answer:
		cancel()
		<-ended
		if err == nil {
			relayed.Close()
		}
		return conn, nil
	}
}
