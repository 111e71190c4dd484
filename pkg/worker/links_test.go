package worker

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyMachinesStartAProbe(t *testing.T) {
	for unit, want := range map[string]codes.Code{"lockstep role worker": codes.PermissionDenied, "": codes.InvalidArgument} {
		cert := &x509.Certificate{Subject: pkix.Name{OrganizationalUnit: []string{unit}}}
		info := credentials.TLSInfo{State: tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}}
		_, err := linkMeter{}.Measure(peer.NewContext(t.Context(), &peer.Peer{AuthInfo: info}), &pb.MeasureLinkRequest{})
		if status.Code(err) != want {
			t.Errorf("%q: got %v, want %s", unit, err, want)
		}
	}
}
