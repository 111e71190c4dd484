package worker

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// linksServer implements the Links gRPC service, which other workers call to measure the network.
type linksServer struct{ pb.UnimplementedLinksServer }

// Probe discards the payload and replies immediately, so that the caller can time the transfer.
func (linksServer) Probe(context.Context, *pb.ProbeRequest) (*pb.ProbeResponse, error) {
	return &pb.ProbeResponse{}, nil
}

// prober lets a generation measure the links to other workers. Either both of its fields are set, or neither is, and
// then links are not measured.
type prober struct {
	// probe connects to another worker, sends it a small payload, and returns once the payload has arrived.
	probe func(ctx context.Context, to *pb.Member) error
	// interrupted reports whether the loss of the leader has interrupted the link to a worker since the given time. See
	// [dialer.interrupted].
	interrupted func(to *pb.Member, since time.Time) bool
}

// probeBytes is the size of a network probe's payload. It is large enough to distinguish a 100 Mbit/s link from a
// faster one.
const probeBytes = 256 << 10

// probe sends probeBytes to another worker over a new connection, and returns once they have arrived.
func (p *peers) probe(ctx context.Context, to *pb.Member) error {
	conn, err := p.endpoint.NewClient(to)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = pb.NewLinksClient(conn).Probe(ctx, &pb.ProbeRequest{Payload: make([]byte, probeBytes)}, grpc.WaitForReady(true))
	return err
}

// linkMeter implements the LinkMeter gRPC service, which measures the link from this worker to another on request.
type linkMeter struct {
	pb.UnimplementedLinkMeterServer
	endpoint *tunnel.Endpoint
}

// Measure measures the latency to another worker and, if requested, the bandwidth. It uses the same route as the
// all-reduce ring would.
func (m linkMeter) Measure(ctx context.Context, r *pb.MeasureLinkRequest) (*pb.MeasureLinkResponse, error) {
	// Require a machine certificate, because the caller chooses the address that this worker will dial.
	if callerRole(ctx) != secure.Machine {
		return nil, status.Error(codes.PermissionDenied, "a worker that joined with a join token is not allowed to ask another worker "+
			"to measure the network; that needs a machine certificate")
	}
	if r.To == nil {
		return nil, status.Error(codes.InvalidArgument, "the request does not say to which worker the link should be measured")
	}
	conn, err := m.endpoint.NewClient(r.To)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	send := func(payload []byte) error {
		_, err := pb.NewLinksClient(conn).Probe(ctx, &pb.ProbeRequest{Payload: payload})
		return err
	}

	latency, err := survey.Latency(send)
	answer := &pb.MeasureLinkResponse{LatencyNanos: int64(latency)}
	if err == nil && r.Rate {
		answer.BitsPerSecond, err = survey.Rate(send, latency)
	}
	return answer, err
}

// callerRole returns the role in the caller's TLS certificate. Without TLS, every caller has the role secure.Machine.
func callerRole(ctx context.Context) secure.Role {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(info.State.PeerCertificates) > 0 {
			return secure.CertifiedRole(info.State.PeerCertificates[0])
		}
	}
	return secure.Machine
}
