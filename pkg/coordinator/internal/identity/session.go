package identity

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Session wraps a worker's session stream so that it also delivers the certificate revocations. A worker that has
// joined with a token also gets the addresses of the coordinators. Both are sent with the first message, and again with
// the next message after a change.
func (s *Service) Session(stream pb.Sessions_ConnectServer) pb.Sessions_ConnectServer {
	_, cert := s.conf.Caller(stream.Context())
	return &session{Sessions_ConnectServer: stream, service: s, joined: cert != nil && secure.CertifiedRole(cert) == secure.Worker}
}

type session struct {
	pb.Sessions_ConnectServer
	service     *Service
	joined      bool
	revocations []cluster.Revocation // the revocations that were sent last
	addresses   []string             // the coordinators' addresses that were sent last
}

func (s *session) Send(m *pb.ConnectResponse) error {
	if all := read(s.service, (*cluster.State).Revocations); !slices.Equal(all, s.revocations) {
		s.revocations, m = all, &pb.ConnectResponse{Message: m.Message, Memo: m.Memo, Revocations: toRevocations(all)}
	}
	if err := s.Sessions_ConnectServer.Send(m); err != nil || !s.joined {
		return err
	}
	if all := s.service.addresses(); !slices.Equal(all, s.addresses) {
		s.addresses = all
		return s.Sessions_ConnectServer.Send(&pb.ConnectResponse{Coordinators: all})
	}
	return nil
}
