package identity

import (
	"context"
	"crypto/x509"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The state records a user or worker when it joins. Each call of Renew compares the record with the caller's
// certificate, and corrects it. Workers call every hour and users with every command, so a record that is missing
// or was not committed repairs itself.

// identityTimeout bounds the time that a renewal waits for the leader, which it does not need.
const identityTimeout = time.Second

// identities serves the list of the users and workers that have joined.
type identities struct {
	pb.UnimplementedIdentitiesServer
	*Service
}

// identityOf returns the owner of a certificate, who has joined with this token.
func identityOf(cert *x509.Certificate, tokenID string) cluster.Identity {
	return cluster.Identity{
		Name: cert.Subject.CommonName, Role: secure.CertifiedRole(cert).String(), Token: tokenID,
		Joined: secure.IssuedAt(cert).UTC(), Expires: cert.NotAfter.UTC(),
	}
}

// reportIdentity tells the leader about the caller of Renew, unless the state has all of that.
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

// RecordIdentity commits what a coordinator has seen of a user or worker.
func (s *identities) RecordIdentity(ctx context.Context, r *pb.RecordIdentityRequest) (*pb.RecordIdentityResponse, error) {
	m := r.GetIdentity()
	id := cluster.Identity{
		Name: m.GetName(), Role: m.GetRole(), Token: m.GetTokenId(), Spare: m.GetSpareTokenIds(),
		Joined: m.GetJoined().AsTime(), Expires: m.GetExpires().AsTime(),
	}
	return &pb.RecordIdentityResponse{}, s.conf.Status(s.putIdentity(id))
}

// putIdentity commits an identity, unless it is known.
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

// knows reports whether the state has all that id says.
func (s *Service) knows(id cluster.Identity) bool {
	return read(s, func(state *cluster.State) bool { return state.Knows(id) })
}
