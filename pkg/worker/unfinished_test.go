package worker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/trainer/unfinished"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// callerStream is a stream that has nothing but the context of its caller.
type callerStream struct {
	pb.Conversion_UnfinishedServer
	ctx context.Context
}

func (s callerStream) Context() context.Context { return s.ctx }

// modelStream is the server's end of a FetchModel call, which discards what is sent.
type modelStream struct{ callerStream }

func (modelStream) Send(*pb.StateChunk) error { return nil }

func TestOnlyMachinesReadModels(t *testing.T) {
	server := &peerServer{
		withUnfinished: func(context.Context, *pb.Assignment, func(*unfinished.Model) error) error { return nil },
		examiner:       &examiner{turn: make(chan struct{}, 1), examine: func(context.Context, *pb.ExamineRequest) ([]byte, error) { return nil, nil }},
		model: func(context.Context, *pb.FetchModelRequest) (io.ReadCloser, int64, func(), error) {
			return io.NopCloser(strings.NewReader("m")), 1, func() {}, nil
		},
	}
	for unit, want := range map[string]codes.Code{"lockstep role worker": codes.PermissionDenied, "": codes.OK} {
		cert := &x509.Certificate{Subject: pkix.Name{OrganizationalUnit: []string{unit}}}
		info := credentials.TLSInfo{State: tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}}
		caller := callerStream{ctx: peer.NewContext(t.Context(), &peer.Peer{AuthInfo: info})}

		_, examined := server.Examine(caller.ctx, &pb.ExamineRequest{})
		for call, err := range map[string]error{
			"Examine":    examined,
			"Unfinished": server.Unfinished(&pb.Assignment{}, caller),
			"FetchModel": server.FetchModel(&pb.FetchModelRequest{}, modelStream{caller}),
		} {
			if status.Code(err) != want {
				t.Errorf("%s as %q: got %v, want %s", call, unit, err, want)
			}
		}
	}
}

func TestDroppedUploadIsExplained(t *testing.T) {
	for cause, explained := range map[error]bool{blobstore.ErrAbsent: true, context.Canceled: false} {
		if err := explainDroppedUpload(local("data: %w", cause)); strings.Contains(err.Error(), "Upload the same files again") != explained {
			t.Errorf("%v: got %v", cause, err)
		}
	}
}
