// Package auth tells the handler of an RPC who is calling, and which training data that user may see.
//
// The mux completes the TLS handshake before gRPC sees a connection, and [Credentials] passes the name and the role from the
// client's certificate on to gRPC. There are two ways to ask who is on the other side:
//
//   - [CallerOf] returns the owner of the connection.
//   - [UserOf] returns the user for whom the call is made. The two differ when a follower forwards a call to the leader, or when
//     the web UI calls for a visitor. The coordinator then names the user in the call's metadata, which only machines may do.
//
// In plain mode, without TLS, nobody has a name. The role that each RPC requires is listed in roles.go of package coordinator.
package auth

import (
	"context"
	"crypto/x509"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
)

// A machine that calls for a user names the user and their role under these keys.
const (
	UserKey = "lockstep-user-bin"
	roleKey = "lockstep-role"
)

// Caller describes the other side of a connection, as gRPC keeps it.
type Caller struct {
	secure.Role
	Name string // in its certificate; empty in plain mode
}

// AuthType implements credentials.AuthInfo.
func (Caller) AuthType() string { return "role" }

// Certified is the caller of a connection, with the certificate that it has shown.
type Certified struct {
	Caller
	Cert *x509.Certificate // nil in plain mode
}

// callers tells gRPC the roles of connections that the mux has secured.
type callers struct {
	credentials.TransportCredentials
}

// Credentials returns the server credentials that make CallerOf and UserOf work.
func Credentials() credentials.TransportCredentials { return callers{insecure.NewCredentials()} }

func (callers) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, Certified{OfConn(conn), secure.CertificateOf(mux.Unwrap(conn))}, nil
}

func (c callers) Clone() credentials.TransportCredentials { return c }

// OfConn returns the owner of a connection that the mux has accepted.
func OfConn(conn net.Conn) Caller {
	return Caller{secure.RoleOf(mux.Unwrap(conn)), secure.NameOf(mux.Unwrap(conn))}
}

// NewContext returns a context in which UserOf returns user. The leader needs it for work that continues after the user's call
// has ended.
func NewContext(ctx context.Context, user Caller) context.Context {
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: user})
}

// CallerOf returns the owner of the connection on which a call has arrived.
func CallerOf(ctx context.Context) Caller { return CertifiedOf(ctx).Caller }

// CertifiedOf returns what CallerOf does, together with the caller's certificate.
func CertifiedOf(ctx context.Context) (who Certified) {
	if p, _ := peer.FromContext(ctx); p != nil {
		switch info := p.AuthInfo.(type) {
		case Certified:
			who = info
		case Caller:
			who.Caller = info
		}
	}
	return who
}

// UserOf returns who made a call: the caller or, if a machine calls for a user, that user. In plain
// mode nobody has a name.
func UserOf(ctx context.Context) Caller {
	who := CallerOf(ctx)
	md, _ := metadata.FromIncomingContext(ctx)
	if who.Role != secure.Machine || len(md.Get(UserKey)) == 0 {
		return who
	}
	who.Name = md.Get(UserKey)[0]
	if role := md.Get(roleKey); len(role) > 0 {
		who.Role = secure.ParseRole(role[0])
	}
	return who
}

// OnBehalf returns the context of a call that this node makes for a user.
func (c Caller) OnBehalf(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, UserKey, c.Name, roleKey, c.Role.String())
}

// CheckWorkerName refuses a worker that has joined and calls itself by another name than its certificate does.
func CheckWorkerName(ctx context.Context, id string) error {
	if who := CallerOf(ctx); who.Role == secure.Worker && who.Name != id {
		return status.Errorf(codes.FailedPrecondition, "the certificate of worker %s was issued to %s: set --id to that", id, who.Name)
	}
	return nil
}

// VisitorKey is the key under which the context of a request to the web UI has its Caller. In plain mode there is none.
type VisitorKey struct{}
