package worker

import (
	"context"

	"google.golang.org/grpc"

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
