package identity

import (
	"context"
	"crypto/tls"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// certificates implements the Certificates service, which revokes certificates. Its handlers run only on the leader.
//
// Revocations are replicated through Raft. Each coordinator copies them to its secure.RevocationList, and workers
// receive them over their session streams.
type certificates struct {
	pb.UnimplementedCertificatesServer
	*Service
}

// Revoke revokes the certificates of the named user or machine. It refuses if that would disconnect a coordinator. It
// first revokes the join tokens that this user or machine has held, so that they cannot be used to join again in
// between.
func (s *certificates) Revoke(ctx context.Context, r *pb.RevokeRequest) (*pb.RevokeResponse, error) {
	if !s.conf.Security.Enabled() {
		return nil, status.Error(codes.FailedPrecondition, "this cluster does not use TLS, so it has no certificates to revoke")
	}
	if r.Name == "" || len(r.Name)+len(r.KeepSerial) > raftnode.MaxName {
		return nil, status.Error(codes.InvalidArgument, "the name of the certificate to revoke is missing or too long: give the name that it was issued to")
	}
	for id, address := range s.conf.Group.Members() {
		if s.cutsOff(ctx, secure.Revocation{Name: r.Name, At: s.conf.Now(), KeepSerial: r.KeepSerial}, id, address) {
			return nil, status.Errorf(codes.FailedPrecondition, "coordinator %s uses a certificate of %s, so revoking it would "+
				"disconnect that coordinator. Install a new certificate on the coordinator and pass it as --keep-cert, "+
				"or run `lockstep cluster remove %s` first", id, r.Name, id)
		}
	}
	held := s.state().HeldBy(r.Name)
	tokens, err := s.revokeTokens(held)
	if err == nil {
		_, err = s.conf.Propose(&cluster.Revoke{Name: r.Name, KeepSerial: r.KeepSerial})
	}
	if err == nil {
		// Revoke the tokens again, because an administrator could still create new ones until the certificates were
		// revoked.
		tokens, err = s.revokeTokens(held)
	}
	if err != nil {
		return nil, s.conf.Status(err)
	}
	// Certificates record their issue time in whole seconds. Wait a second, so that a certificate issued after this
	// call returns is not covered by the revocation.
	_ = ctxtime.Sleep(ctx, time.Second)
	return &pb.RevokeResponse{TokenIds: tokens}, nil
}

// cutsOff reports whether the revocation r would disconnect a coordinator. It connects to the coordinator to see its
// current certificate. If the coordinator is down, cutsOff assumes that the certificate was issued to the coordinator's
// id.
func (s *certificates) cutsOff(ctx context.Context, r secure.Revocation, id, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, raftnode.RPCTimeout)
	defer cancel()
	conn, err := s.conf.Group.Dial(ctx, address)
	if err != nil {
		return id == r.Name && r.KeepSerial == ""
	}
	defer conn.Close()
	return r.Covers(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
}

// ListRevocations lists the committed revocations.
func (s *certificates) ListRevocations(context.Context, *pb.ListRevocationsRequest) (*pb.ListRevocationsResponse, error) {
	return &pb.ListRevocationsResponse{Revocations: toRevocations(read(s.Service, (*cluster.State).Revocations))}, nil
}

func toRevocations(all []cluster.Revocation) (out []*pb.Revocation) {
	for _, r := range all {
		out = append(out, &pb.Revocation{Name: r.Name, At: toTime(r.At), KeepSerial: r.KeepSerial})
	}
	return out
}

// revocations returns the certificate revocations in this node's copy of the replicated state.
func (s *Service) revocations() (all []secure.Revocation) {
	for _, r := range read(s, (*cluster.State).Revocations) {
		all = append(all, secure.Revocation(r))
	}
	return all
}
