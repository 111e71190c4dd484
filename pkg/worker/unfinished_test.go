package worker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/unfinished"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// callerStream is a stream that has nothing but the context of its caller.
type callerStream struct {
	pb.Inspection_UnfinishedServer
	ctx context.Context
}

func (s callerStream) Context() context.Context { return s.ctx }

func TestOnlyMachinesGetAnUnfinishedModel(t *testing.T) {
	server := &peerServer{withUnfinished: func(context.Context, *pb.Assignment, func(*unfinished.Model) error) error { return nil }}
	for unit, want := range map[string]codes.Code{"lockstep role worker": codes.PermissionDenied, "": codes.OK} {
		cert := &x509.Certificate{Subject: pkix.Name{OrganizationalUnit: []string{unit}}}
		info := credentials.TLSInfo{State: tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}}
		err := server.Unfinished(&pb.Assignment{}, callerStream{ctx: peer.NewContext(t.Context(), &peer.Peer{AuthInfo: info})})
		if status.Code(err) != want {
			t.Errorf("%q: got %v, want %s", unit, err, want)
		}
	}
}
