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
	// AnswerTimeout bounds the wait for a worker that was asked to call back.
	AnswerTimeout = 7 * time.Second
	// connectPatience is how long TCP may take to connect before a tunnel is tried, and nearbyPatience that time for an
	// unreachable worker, which only those behind the same NAT can reach.
	connectPatience = 2 * time.Second
	nearbyPatience  = 200 * time.Millisecond
	// silentFor is how long an address is not tried again after a timeout, while tunnels work.
	silentFor = 10 * time.Minute
)

type peerKey struct{ id, address string }

// route is what is known about the address of another worker.
type route struct {
	identified  bool // the worker has answered there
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

// Dialer returns the dialer for one worker.
func (e *Endpoint) Dialer(m *pb.Member) secure.Dialer { return dialer{e, m} }

// NewClient returns a gRPC client of a worker.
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

// connect calls direct if a worker answers at its address, and otherwise indirect. After any error it
// forgets what it knew about the address.
func (e *Endpoint) connect(ctx context.Context, m *pb.Member, direct, indirect func() (net.Conn, error)) (conn net.Conn, err error) {
	r := e.routeTo(m)
	problem := errors.New("it did not answer there lately")
	if !r.identified && time.Now().After(r.silentUntil) {
		r, problem = e.check(ctx, m)
	}
	if r.identified {
		conn, err = direct()
	} else if conn, err = indirect(); err != nil {
		err = fmt.Errorf("%w; and through the leader: %v", problem, err)
	}
	if err != nil {
		r = route{}
	}
	e.setRoute(m, r)
	return conn, err
}

// check tries the address of a worker. A quick refusal is not remembered, because trying again costs little.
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

// request has the leader ask a worker to call back, and returns the tunnel: to here, or through the leader.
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
		if <-ended; err == nil {
			relayed.Close()
		}
		return conn, nil
	}
}
