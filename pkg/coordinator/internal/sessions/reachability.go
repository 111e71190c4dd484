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

// minRecheck and maxRecheck bound the exponential backoff between checks of an unreachable worker.
const minRecheck, maxRecheck = 2 * time.Second, 5 * time.Minute

// reachability records whether a worker accepts incoming connections at its advertised address. The field verdict is
// guarded by Table.mu.
type reachability struct {
	// verdict is the result of the latest reachability check. It is nil until the first check has finished, and the
	// worker gets no job until then.
	verdict         *pb.Reachability
	source          string        // the IP address from which the worker connected
	via             string        // the leader's local address on which the worker's connection arrived
	recheckRequests chan struct{} // triggers another check; has a buffer of one
}

// newReachability returns the initial reachability of a new session. It reuses the result of an earlier check if there
// is one, so that a reconnecting worker need not wait for a new check. old is the worker's previous session, and may be
// nil.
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

// origin returns "" if the worker is reachable. Otherwise it returns the IP address from which the worker connected,
// which distinguishes workers that have the same private address.
func (r *reachability) origin() string {
	if r.verdict.GetProblem() == "" {
		return ""
	}
	return r.source
}

// recheck requests another reachability check. It never blocks.
func (r *reachability) recheck() {
	select {
	case r.recheckRequests <- struct{}{}:
	default:
	}
}

// watchReachability tests whether a worker accepts incoming connections, until the worker's session ends. It tests once
// at the start, again whenever other workers fail to connect, and periodically while the worker is unreachable.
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

// awaitCheck waits for a free slot to check a worker's reachability. A worker that has been checked before can work in
// the meantime, so its check waits until no other workers are queuing for admission.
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

// setVerdict records the result of a reachability check, and sends it to the worker.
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
