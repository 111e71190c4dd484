package identity

import (
	"context"
	"crypto/x509"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The replicated state has a record (an identity) for each user or worker that has joined. Every Renew request compares
// that record with the caller's certificate, and corrects it. Workers send this request every hour, and users with
// every command, so a missing record is soon repaired.

// identityTimeout limits how long a certificate renewal waits for the leader to record the caller. It is short because
// the renewal succeeds without that.
const identityTimeout = time.Second

// identities implements the Identities service, which records and lists the users and workers that have joined the
// cluster.
type identities struct {
	pb.UnimplementedIdentitiesServer
	*Service
}

// identityOf returns the record for the owner of a certificate, who has joined with the given token.
func identityOf(cert *x509.Certificate, tokenID string) cluster.Identity {
	return cluster.Identity{
		Name: cert.Subject.CommonName, Role: secure.CertifiedRole(cert).String(), Token: tokenID,
		Joined: secure.IssuedAt(cert).UTC(), Expires: cert.NotAfter.UTC(),
	}
}

// reportIdentity asks the leader to update the record of a user or worker that is renewing its certificate. It does
// nothing if the record is already up to date.
func (s *Service) reportIdentity(ctx context.Context, cert *x509.Certificate, r *pb.RenewRequest) {
	id := identityOf(cert, "")
	if join.ValidID(r.TokenId) {
		id.Token = r.TokenId
	}
	if join.ValidID(r.SpareTokenId) {
		id.Spare = []string{r.SpareTokenId}
	}
	if s.knows(id) || s.conf.Group.LeaderAddress() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	conn, err := s.conf.Dial(s.conf.Group.LeaderAddress())
	if err == nil {
		_, err = pb.NewIdentitiesClient(conn).RecordIdentity(ctx, &pb.RecordIdentityRequest{Identity: toIdentity(cluster.Standing{Identity: id})})
	}
	if err != nil {
		s.log.Debug("could not record an identity; the next renewal tries again", zap.String("name", id.Name), zap.Error(err))
	}
}

// RecordIdentity commits the record of a user or worker, as reported by the coordinator that has handled its renewal
// request.
func (s *identities) RecordIdentity(ctx context.Context, r *pb.RecordIdentityRequest) (*pb.RecordIdentityResponse, error) {
	m := r.GetIdentity()
	id := cluster.Identity{
		Name: m.GetName(), Role: m.GetRole(), Token: m.GetTokenId(), Spare: m.GetSpareTokenIds(),
		Joined: m.GetJoined().AsTime(), Expires: m.GetExpires().AsTime(),
	}
	return &pb.RecordIdentityResponse{}, s.conf.Status(s.putIdentity(id))
}

// putIdentity commits the record of a user or worker, unless the replicated state is already up to date.
func (s *Service) putIdentity(id cluster.Identity) error {
	if s.knows(id) {
		return nil
	}
	_, err := s.conf.Propose(&cluster.PutIdentity{Identity: id})
	return err
}

// ListIdentities lists the users and workers that have joined.
func (s *identities) ListIdentities(context.Context, *pb.ListIdentitiesRequest) (*pb.ListIdentitiesResponse, error) {
	out := &pb.ListIdentitiesResponse{}
	for _, id := range s.state().Identities() {
		out.Identities = append(out.Identities, toIdentity(id))
	}
	return out, nil
}

func toIdentity(id cluster.Standing) *pb.Identity {
	return &pb.Identity{
		Name: id.Name, Role: id.Role, TokenId: id.Token, SpareTokenIds: id.Spare,
		Joined: toTime(id.Joined), Expires: toTime(id.Expires), Revoked: toTime(id.Revoked),
	}
}

// knows reports whether the replicated state already contains all of the information in the given record of a user or
// worker.
func (s *Service) knows(id cluster.Identity) bool {
	return read(s, func(state *cluster.State) bool { return state.Knows(id) })
}
