package identity

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Session returns a worker's session that also carries the revocations and, if the worker has joined with a token, the
// addresses of the coordinators: with the first message, and whenever they have changed.
func (s *Service) Session(stream pb.Sessions_ConnectServer) pb.Sessions_ConnectServer {
	_, cert := s.conf.Caller(stream.Context())
	return &session{Sessions_ConnectServer: stream, service: s, joined: cert != nil && secure.CertifiedRole(cert) == secure.Worker}
}

type session struct {
	pb.Sessions_ConnectServer
	service     *Service
	joined      bool
	revocations []cluster.Revocation // as last sent
	addresses   []string             // likewise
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
