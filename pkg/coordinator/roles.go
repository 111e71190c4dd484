package coordinator

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// What the owner of a certificate may do, by role. Calls are checked where they arrive: a follower
// forwards only what is allowed, as a machine.

// requiredRole returns the role that a call needs. Those that are not listed need more than they may.
func requiredRole(method string) secure.Role {
	switch method {
	case pb.Jobs_List_FullMethodName, pb.Jobs_Get_FullMethodName, pb.Jobs_Watch_FullMethodName, pb.Jobs_Logs_FullMethodName,
		pb.Jobs_Nodes_FullMethodName, pb.Jobs_Download_FullMethodName, pb.History_Describe_FullMethodName, pb.History_Trace_FullMethodName,
		pb.Searches_List_FullMethodName, pb.Searches_Get_FullMethodName, pb.Searches_Watch_FullMethodName,
		pb.Pending_List_FullMethodName, pb.DataSets_List_FullMethodName, pb.Renewal_Renew_FullMethodName, pb.Group_Limit_FullMethodName: // which itself refuses changes
		return secure.View
	case pb.Files_Missing_FullMethodName, pb.Files_Send_FullMethodName, pb.DataSets_Add_FullMethodName, pb.DataSets_Remove_FullMethodName,
		pb.Submissions_Progress_FullMethodName, pb.Supervision_Poll_FullMethodName, pb.Supervision_Weights_FullMethodName,
		pb.Feed_Poll_FullMethodName, pb.Feed_Append_FullMethodName, pb.Planning_Survey_FullMethodName, pb.Calls_Collect_FullMethodName,
		pb.Uploads_CheckRoom_FullMethodName, pb.Uploads_Describe_FullMethodName, pb.Pending_Announce_FullMethodName, pb.Pending_Withdraw_FullMethodName:
		return secure.Submit
	case pb.Recovery_Report_FullMethodName, pb.Storage_Commit_FullMethodName: // the second restores the models of a backup
		return secure.Admin
	case pb.Group_State_FullMethodName, pb.Identities_RecordIdentity_FullMethodName:
		return secure.Machine
	}
	switch service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); {
	case strings.HasPrefix(service, "grpc."): // health and reflection
		return secure.View
	case service == pb.Jobs_ServiceDesc.ServiceName, service == pb.History_ServiceDesc.ServiceName, service == pb.Searches_ServiceDesc.ServiceName:
		return secure.Submit
	case service == pb.Group_ServiceDesc.ServiceName, service == pb.Certificates_ServiceDesc.ServiceName, service == pb.Tokens_ServiceDesc.ServiceName,
		service == pb.Maintenance_ServiceDesc.ServiceName, service == pb.Identities_ServiceDesc.ServiceName:
		return secure.Admin
	}
	return secure.Machine
}

// forWorkers reports whether workers that have joined with a token may make a call.
func forWorkers(method string) bool {
	switch service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); service {
	case pb.Sessions_ServiceDesc.ServiceName, pb.Files_ServiceDesc.ServiceName, pb.Tunnels_ServiceDesc.ServiceName, pb.Renewal_ServiceDesc.ServiceName,
		grpc_health_v1.Health_ServiceDesc.ServiceName:
		return true
	}
	return method == pb.Storage_Commit_FullMethodName || method == pb.Storage_MakeRoom_FullMethodName ||
		method == pb.Feed_Await_FullMethodName || method == pb.Feed_Read_FullMethodName
}

// A machine that calls for a user names the user and their role under these keys.
const (
	userKey = "lockstep-user-bin"
	roleKey = "lockstep-role"
)

// caller describes the other side of a connection, as gRPC keeps it.
type caller struct {
	secure.Role
	name string // in its certificate; empty in plain mode
}

// AuthType implements credentials.AuthInfo.
func (caller) AuthType() string { return "role" }

// certified is the caller of a connection, with the certificate that it has shown.
type certified struct {
	caller
	cert *x509.Certificate // nil in plain mode
}

// callers tells gRPC the roles of connections that the mux has secured.
type callers struct {
	credentials.TransportCredentials
}

func newCallers() callers { return callers{insecure.NewCredentials()} }

func (callers) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, certified{caller{roleOf(conn), secure.NameOf(mux.Unwrap(conn))}, secure.CertificateOf(mux.Unwrap(conn))}, nil
}

func (c callers) Clone() credentials.TransportCredentials { return c }

func roleOf(conn net.Conn) secure.Role { return secure.RoleOf(mux.Unwrap(conn)) }

func callerOf(ctx context.Context) caller { return certifiedOf(ctx).caller }

func certifiedOf(ctx context.Context) (who certified) {
	if p, _ := peer.FromContext(ctx); p != nil {
		switch info := p.AuthInfo.(type) {
		case certified:
			who = info
		case caller:
			who.caller = info
		}
	}
	return who
}

// userOf returns who made a call: the caller or, if a machine calls for a user, that user. In plain
// mode nobody has a name.
func userOf(ctx context.Context) caller {
	who := callerOf(ctx)
	md, _ := metadata.FromIncomingContext(ctx)
	if who.Role != secure.Machine || len(md.Get(userKey)) == 0 {
		return who
	}
	who.name = md.Get(userKey)[0]
	if role := md.Get(roleKey); len(role) > 0 {
		who.Role = secure.ParseRole(role[0])
	}
	return who
}

// onBehalf returns the context of a call that this node makes for a user.
func (c caller) onBehalf(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, userKey, c.name, roleKey, c.Role.String())
}

// checkOwner returns an error if the user may change only jobs and searches of their own, and this is
// another's.
func (s *jobs) checkOwner(ctx context.Context, id string) error {
	who := userOf(ctx)
	var owner string
	if h, err := s.c.fsm.Search(id); err == nil {
		owner = h.Owner
	} else if j, err := s.c.fsm.Job(id); err == nil {
		owner = j.Owner
	} else if u := s.c.fsm.SubmissionByID(id); u != nil {
		owner = u.Owner
	}
	if who.Role > secure.Submit || owner == "" || owner == who.name {
		return nil // what follows reports a job that is not there
	}
	return status.Errorf(codes.PermissionDenied, "%s belongs to %s: your certificate has the role %s, which only allows to change your own jobs; ask %s or an administrator",
		id, owner, who.Role, owner)
}

// gate checks each call and each request to the web UI.
type gate struct {
	identity *identity.Service
	raft     *raftnode.Node
}

// serves returns an error for the certificate of a user or worker while this node cannot learn of revocations.
func (g gate) serves(cert *x509.Certificate) error {
	if cert == nil || secure.CertifiedRole(cert) == secure.Machine {
		return nil
	}
	if why := g.raft.NotMember(); why != "" {
		return status.Error(codes.Unavailable, why)
	}
	if err := g.raft.WriteError(); err != nil && !g.raft.Alone() {
		if errors.Is(err, errStalled) {
			return status.Errorf(codes.Unavailable, "the coordinator is not ready: %v", err)
		}
		return status.Errorf(codes.Unavailable, "this coordinator cannot write its log: call another, or repair its disk: %v", err)
	}
	return nil
}

// allow returns an error if the caller may not call the method.
func (g gate) allow(ctx context.Context, method string) error {
	who, admit := certifiedOf(ctx), g.identity.Admit
	if method == pb.Group_Restore_FullMethodName {
		admit = g.identity.AdmitToRestore
	}
	if err := admit(ctx, who.cert); err != nil {
		return err
	}
	if err := g.serves(who.cert); err != nil && !stateless(method) {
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

// callerKey is the key under which the context of a request to the web UI has its caller.
type callerKey struct{}

// certificateKey is that of the caller's certificate.
type certificateKey struct{}

// page refuses what viewers ask for on the web UI, except to see something, and all that workers and
// members of other clusters ask for.
func (g gate) page(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cert, _ := r.Context().Value(certificateKey{}).(*x509.Certificate)
		if err := cmp.Or(g.serves(cert), g.identity.Admit(r.Context(), cert)); err != nil {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		who, known := r.Context().Value(callerKey{}).(caller)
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

// checkName refuses a worker that has joined and calls itself by another name than its certificate does.
func checkName(ctx context.Context, id string) error {
	if who := callerOf(ctx); who.Role == secure.Worker && who.name != id {
		return status.Errorf(codes.FailedPrecondition, "the certificate of worker %s was issued to %s: set --id to that", id, who.name)
	}
	return nil
}
