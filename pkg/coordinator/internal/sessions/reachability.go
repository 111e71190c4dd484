package sessions

import (
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/peer"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// An unreachable worker is checked again after a pause that doubles.
const minRecheck, maxRecheck = 2 * time.Second, 5 * time.Minute

// reachability is what a session knows about its worker's address. The table's lock guards verdict.
type reachability struct {
	// verdict is nil until the first check has ended. Until then the worker gets no job.
	verdict         *pb.Reachability
	source          string        // the IP address from which the worker has connected
	via             string        // the leader's address to which it has connected
	recheckRequests chan struct{} // asks for another check; has room for one
}

// newReachability starts with the verdict of an earlier session, so that a worker that reconnects
// is not delayed. old may be nil.
func newReachability(ctx context.Context, hello *pb.Hello, old *session) reachability {
	r := reachability{verdict: hello.Reachability, source: "unknown", recheckRequests: make(chan struct{}, 1)}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		if host, _, err := net.SplitHostPort(p.Addr.String()); err == nil {
			r.source = host
		}
		r.via = fmt.Sprint(p.LocalAddr)
	}
	switch {
	case !hello.Tunnels:
		r.verdict = &pb.Reachability{}
	case r.verdict == nil && old != nil && old.hello.Address == hello.Address:
		r.verdict = old.reach.verdict
	}
	return r
}

// origin returns cluster.Worker.Origin.
func (r *reachability) origin() string {
	if r.verdict.GetProblem() == "" {
		return ""
	}
	return r.source
}

// recheck asks for another check soon.
func (r *reachability) recheck() {
	select {
	case r.recheckRequests <- struct{}{}:
	default:
	}
}

// watchReachability checks a worker's address until its session ends: at once, when others fail to reach it, and
// from time to time while it is unreachable.
func (srv *Server) watchReachability(s *session) {
	for pause := minRecheck; s.hello.Tunnels; pause = min(2*pause, maxRecheck) {
		release, err := srv.awaitCheck(s)
		if err != nil {
			return
		}
		problem := srv.AddressProblem(s.ctx, s.hello)
		release()
		if s.ctx.Err() != nil {
			return
		}
		srv.setVerdict(s, problem)
		var again <-chan time.Time
		recheckRequests := s.reach.recheckRequests
		if problem != "" {
			again, recheckRequests = time.After(pause), nil
		} else {
			pause = minRecheck / 2
			if ctxtime.Sleep(s.ctx, minRecheck) != nil {
				return
			}
		}
		select {
		case <-again:
		case <-recheckRequests:
		case <-s.ctx.Done():
			return
		}
	}
}

// awaitCheck waits until it is a worker's turn to be checked. One that has a verdict can work meanwhile, so
// it lets the workers go first that wait for their admission.
func (srv *Server) awaitCheck(s *session) (release func(), err error) {
	srv.mu.Lock()
	known := s.reach.verdict != nil
	srv.mu.Unlock()
	if !known {
		return srv.Throttles.checks.Acquire(s.ctx)
	}
	for srv.Admitting() {
		if err := ctxtime.Sleep(s.ctx, minRecheck); err != nil {
			return nil, err
		}
	}
	return srv.Throttles.rechecks.Acquire(s.ctx)
}

// setVerdict records the result of a check, and tells the worker.
func (srv *Server) setVerdict(s *session, problem string) {
	srv.mu.Lock()
	was := s.reach.verdict.GetProblem()
	s.reach.verdict = &pb.Reachability{Problem: problem}
	s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Reachability{Reachability: s.reach.verdict}})
	srv.mu.Unlock()
	if was == "" && problem != "" {
		srv.Log.Info("worker is unreachable", zap.String("worker", s.hello.WorkerId), zap.String("address", s.hello.Address), zap.String("problem", problem))
	}
	srv.Wake()
}
