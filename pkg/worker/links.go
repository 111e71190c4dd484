package worker

import (
	"context"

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

// linksServer implements the service Links.
type linksServer struct{ pb.UnimplementedLinksServer }

// Probe implements the service.
func (linksServer) Probe(context.Context, *pb.ProbeRequest) (*pb.ProbeResponse, error) {
	return &pb.ProbeResponse{}, nil
}

// probe connects with another worker and returns once a small transfer has arrived there.
type probe func(ctx context.Context, to *pb.Member) error

// probeBytes tells links of 100 Mbit/s from faster ones.
const probeBytes = 256 << 10

// probe is a probe with real connections.
func (p *peers) probe(ctx context.Context, to *pb.Member) error {
	conn, err := p.endpoint.NewClient(to)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = pb.NewLinksClient(conn).Probe(ctx, &pb.ProbeRequest{Payload: make([]byte, probeBytes)}, grpc.WaitForReady(true))
	return err
}

// linkMeter implements the service LinkMeter.
type linkMeter struct {
	pb.UnimplementedLinkMeterServer
	endpoint *tunnel.Endpoint
}

// Measure probes the route that a ring would take to another worker.
func (m linkMeter) Measure(ctx context.Context, r *pb.MeasureLinkRequest) (*pb.MeasureLinkResponse, error) {
	if callerRole(ctx) != secure.Machine { // the caller chooses the address that this worker dials
		return nil, status.Error(codes.PermissionDenied, "a worker that has joined with a token may not start a probe")
	}
	if r.To == nil {
		return nil, status.Error(codes.InvalidArgument, "the request names no worker")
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

// callerRole returns the role in the caller's certificate. In plain mode everybody is a machine.
func callerRole(ctx context.Context) secure.Role {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(info.State.PeerCertificates) > 0 {
			return secure.CertifiedRole(info.State.PeerCertificates[0])
		}
	}
	return secure.Machine
}
