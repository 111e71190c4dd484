// Package auth identifies the caller of an RPC, and decides which training data that caller may see.
//
// Package mux completes the TLS handshake before gRPC sees a connection, and [Credentials] passes the name and the role
// from the client's certificate on to gRPC. A handler can ask for two identities:
//
//   - [CallerOf] returns the peer that opened the connection.
//   - [UserOf] returns the user on whose behalf the RPC is made. The two differ when a follower forwards an RPC to the
//     leader, or when
//     the web UI makes an RPC for a visitor. The coordinator then puts the user in the RPC's metadata, which is trusted only from
//     peers with the Machine role.
//
// Without TLS, callers have no name. The role that each RPC requires is listed in rpcs.go of package coordinator.
package auth

import (
	"cmp"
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

// When a coordinator makes an RPC on behalf of a user, it passes the user's name and role under these gRPC metadata
// keys.
const (
	UserKey = "lockstep-user-bin"
	roleKey = "lockstep-role"
)

// Caller is the name and role of a client. gRPC stores it as the connection's AuthInfo.
type Caller struct {
	secure.Role
	Name string // the name in the client's certificate; empty without TLS
}

// AuthType implements credentials.AuthInfo.
func (Caller) AuthType() string { return "role" }

// Certified is a Caller together with the certificate that the caller presented.
type Certified struct {
	Caller
	Cert *x509.Certificate // nil without TLS
}

// muxCredentials implements gRPC's transport credentials. Package mux has already done the TLS handshake, so
// muxCredentials only extracts the client's identity from the connection.
type muxCredentials struct {
	credentials.TransportCredentials
}

// Credentials returns the server credentials that make CallerOf and UserOf work.
func Credentials() credentials.TransportCredentials { return muxCredentials{insecure.NewCredentials()} }

func (muxCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, Certified{OfConn(conn), secure.CertificateOf(mux.Unwrap(conn))}, nil
}

func (c muxCredentials) Clone() credentials.TransportCredentials { return c }

// OfConn returns the name and role of the client on a connection that package mux has accepted.
func OfConn(conn net.Conn) Caller {
	return Caller{secure.RoleOf(mux.Unwrap(conn)), secure.NameOf(mux.Unwrap(conn))}
}

// NewContext returns a context that carries the given user, so that [UserOf] finds it there. The leader uses such a
// context for background work that continues after the user's RPC has ended.
func NewContext(ctx context.Context, user Caller) context.Context {
	return peer.NewContext(ctx, &peer.Peer{AuthInfo: user})
}

// CallerOf returns the peer that opened the connection on which an RPC arrived. For a forwarded RPC that is a
// coordinator; use [UserOf] to get the user.
func CallerOf(ctx context.Context) Caller { return CertifiedOf(ctx).Caller }

// CertifiedOf is like CallerOf, but also returns the caller's certificate.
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

// UserOf returns the user who made an RPC. That is normally the connection's peer. If a coordinator made the RPC on
// behalf of a user, UserOf returns that user instead. Without TLS, callers have no name.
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

// OnBehalf returns a context for outgoing RPCs that this coordinator makes on behalf of the user c.
func (c Caller) OnBehalf(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, UserKey, c.Name, roleKey, c.Role.String())
}

// CheckWorkerName returns an error if the caller has a worker certificate that was issued for a name other than id.
// This keeps one worker from impersonating another.
func CheckWorkerName(ctx context.Context, id string) error {
	if who := CallerOf(ctx); who.Role == secure.Worker && who.Name != id {
		return status.Errorf(codes.FailedPrecondition, "the certificate of worker %s was issued to %s: set --id to the name in the certificate", id, who.Name)
	}
	return nil
}

// VisitorKey is the context key under which a web UI request stores its Caller. The value is absent if TLS is disabled.
type VisitorKey struct{}

// CancelledBy returns the reason to give to a job or a search that the user of an RPC cancels.
func CancelledBy(ctx context.Context) string {
	return "cancelled by " + cmp.Or(UserOf(ctx).Name, "the user")
}
