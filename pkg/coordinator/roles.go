package coordinator

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file enforces the roles that rpcs.go requires. Permissions are checked on the node that first receives an RPC. A
// follower forwards only permitted RPCs, and authenticates to the leader with its own machine certificate.

// checkOwner returns an error if the job, search or submission with the given id belongs to another user, and the
// caller's role only allows modifying the caller's own jobs.
func (s *jobs) checkOwner(ctx context.Context, id string) error {
	who := auth.UserOf(ctx)
	var owner string
	if h, err := s.c.fsm.Search(id); err == nil {
		owner = h.Owner
	} else if j, err := s.c.fsm.Job(id); err == nil {
		owner = j.Owner
	} else if u := s.c.fsm.SubmissionByID(id); u != nil {
		owner = u.Owner
	}
	if who.Role > secure.Submit || owner == "" || owner == who.Name {
		return nil // An unknown id has no owner and also passes this check. The handler then reports it as not found.
	}
	return status.Errorf(codes.PermissionDenied, "%s belongs to %s: your certificate has the role %s, so you may only change your own jobs; ask %s or an administrator",
		id, owner, who.Role, owner)
}

// gate authenticates and authorizes every RPC and every request to the web UI.
type gate struct {
	identity *identity.Service
	raft     *raftnode.Node
}

// serves checks whether this node may serve the holder of a client certificate. It returns an error if the holder is a
// user or worker and this node has stopped receiving Raft log entries. Such a node cannot know whether the certificate
// has been revoked.
func (g gate) serves(cert *x509.Certificate) error {
	if cert == nil || secure.CertifiedRole(cert) == secure.Machine {
		return nil
	}
	if why := g.raft.NotMember(); why != "" {
		return status.Error(codes.Unavailable, why)
	}
	if err := g.raft.WriteError(); err != nil && !g.raft.Alone() {
		if errors.Is(err, watchdog.ErrStalled) {
			return status.Errorf(codes.Unavailable, "the coordinator is not ready: %v", err)
		}
		return status.Errorf(codes.Unavailable, "this coordinator cannot write its log: connect to another coordinator, or repair this one's disk: %v", err)
	}
	return nil
}

// allow returns an error if the caller may not call the method.
func (g gate) allow(ctx context.Context, method string) error {
	policy, listed := rpcPolicies[method]
	if !listed {
		return status.Errorf(codes.PermissionDenied, "the coordinator refuses the request %s, because it has no access rule for it. "+
			"This is a bug in lockstep, so please report it", method)
	}

	who, admit := auth.CertifiedOf(ctx), g.identity.Admit
	if method == pb.Group_Restore_FullMethodName {
		admit = g.identity.AdmitToRestore
	}
	if err := admit(ctx, who.Cert); err != nil {
		return err
	}
	if err := g.serves(who.Cert); err != nil && !policy.stateless {
		return err
	}
	if who.Role < policy.role && !(who.Role == secure.Worker && policy.workers) {
		return status.Errorf(codes.PermissionDenied, "your certificate has the role %s, but this request needs the role %s: ask an administrator for another certificate", who.Role, policy.role)
	}
	return nil
}

func (g gate) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := g.allow(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func (g gate) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if err := g.allow(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	return handler(srv, stream)
}

// certificateKey is the context key for the client certificate of a web UI request.
type certificateKey struct{}

// webUI wraps the web UI's handler with access control. It rejects all requests from workers and from members of other
// clusters, and allows users with the role "view" only GET and HEAD requests.
func (g gate) webUI(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cert, _ := r.Context().Value(certificateKey{}).(*x509.Certificate)
		if err := cmp.Or(g.serves(cert), g.identity.Admit(r.Context(), cert)); err != nil {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		who, known := r.Context().Value(auth.VisitorKey{}).(auth.Caller)
		if known && who.Role == secure.Worker {
			http.Error(w, "your certificate is for a worker, so it cannot open the web UI: ask an administrator for a user token", http.StatusForbidden)
			return
		}
		if known && who.Role < secure.Submit && r.Method != http.MethodGet && r.Method != http.MethodHead {
			http.Error(w, "your certificate has the role view, which is read-only: ask an administrator for one with the role submit", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
