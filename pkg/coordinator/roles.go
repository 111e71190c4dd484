package coordinator

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file defines which RPCs each certificate role may call. Permissions are checked on the node that first receives
// an RPC. A follower forwards only permitted RPCs, and authenticates to the leader with its own machine certificate.

// requiredRole returns the minimum role for calling an RPC. An RPC that is not listed by name requires the role of its
// service. A service that is not listed requires the highest role, Machine, so that a forgotten entry is safe.
func requiredRole(method string) secure.Role {
	switch method {
	case pb.Jobs_List_FullMethodName, pb.Jobs_Get_FullMethodName, pb.Jobs_Watch_FullMethodName, pb.Jobs_Logs_FullMethodName,
		pb.Jobs_Nodes_FullMethodName, pb.Jobs_Download_FullMethodName, pb.History_Describe_FullMethodName, pb.History_Trace_FullMethodName,
		pb.RunFiles_Runs_FullMethodName, pb.Searches_List_FullMethodName, pb.Searches_Get_FullMethodName, pb.Searches_Watch_FullMethodName,
		// The Limit handler itself rejects changes by users who are not administrators.
		pb.Pending_List_FullMethodName, pb.DataSets_List_FullMethodName, pb.Renewal_Renew_FullMethodName, pb.Group_Limit_FullMethodName:
		return secure.View
	case pb.Files_Missing_FullMethodName, pb.Files_Send_FullMethodName, pb.DataSets_Add_FullMethodName, pb.DataSets_Remove_FullMethodName,
		pb.Submissions_Progress_FullMethodName, pb.Supervision_Poll_FullMethodName, pb.Supervision_Weights_FullMethodName,
		pb.Feed_Poll_FullMethodName, pb.Feed_Append_FullMethodName, pb.Planning_Survey_FullMethodName, pb.Calls_Collect_FullMethodName,
		pb.Uploads_CheckRoom_FullMethodName, pb.Uploads_Describe_FullMethodName, pb.Pending_Announce_FullMethodName, pb.Pending_Withdraw_FullMethodName:
		return secure.Submit
	// Administrators call Storage.Commit to restore the models of a backup.
	case pb.Recovery_Report_FullMethodName, pb.Storage_Commit_FullMethodName:
		return secure.Admin
	case pb.Group_State_FullMethodName, pb.Identities_RecordIdentity_FullMethodName:
		return secure.Machine
	}
	switch service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); {
	case strings.HasPrefix(service, "grpc."): // These are gRPC's health and reflection services.
		return secure.View
	case service == pb.Jobs_ServiceDesc.ServiceName, service == pb.History_ServiceDesc.ServiceName, service == pb.Searches_ServiceDesc.ServiceName:
		return secure.Submit
	case service == pb.Group_ServiceDesc.ServiceName, service == pb.Certificates_ServiceDesc.ServiceName, service == pb.Tokens_ServiceDesc.ServiceName,
		service == pb.Maintenance_ServiceDesc.ServiceName, service == pb.NodeLogs_ServiceDesc.ServiceName, service == pb.Identities_ServiceDesc.ServiceName:
		return secure.Admin
	}
	return secure.Machine
}

// forWorkers reports whether a worker that joined with a token, and so has only the Worker role, may call the given
// RPC.
func forWorkers(method string) bool {
	switch service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); service {
	case pb.Sessions_ServiceDesc.ServiceName, pb.Files_ServiceDesc.ServiceName, pb.Tunnels_ServiceDesc.ServiceName, pb.Renewal_ServiceDesc.ServiceName,
		grpc_health_v1.Health_ServiceDesc.ServiceName:
		return true
	}
	return method == pb.Storage_Commit_FullMethodName || method == pb.Storage_MakeRoom_FullMethodName ||
		method == pb.Feed_Await_FullMethodName || method == pb.Feed_Read_FullMethodName
}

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
	return status.Errorf(codes.PermissionDenied, "%s belongs to %s: your certificate has the role %s, which only allows to change your own jobs; ask %s or an administrator",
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
		return status.Errorf(codes.Unavailable, "this coordinator cannot write its log: call another, or repair its disk: %v", err)
	}
	return nil
}

// allow returns an error if the caller may not call the method.
func (g gate) allow(ctx context.Context, method string) error {
	who, admit := auth.CertifiedOf(ctx), g.identity.Admit
	if method == pb.Group_Restore_FullMethodName {
		admit = g.identity.AdmitToRestore
	}
	if err := admit(ctx, who.Cert); err != nil {
		return err
	}
	if err := g.serves(who.Cert); err != nil && !stateless(method) {
		return err
	}
	if need := requiredRole(method); who.Role < need && !(who.Role == secure.Worker && forWorkers(method)) {
		return status.Errorf(codes.PermissionDenied, "your certificate has the role %s, but this needs the role %s: ask an administrator for another certificate", who.Role, need)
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
			http.Error(w, "your certificate is that of a worker: ask an administrator for a token for a user", http.StatusForbidden)
			return
		}
		if known && who.Role < secure.Submit && r.Method != http.MethodGet && r.Method != http.MethodHead {
			http.Error(w, "your certificate has the role view: ask an administrator for one with the role submit", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
