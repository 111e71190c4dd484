package coordinator

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maintenance implements the gRPC service Maintenance, which takes workers out of service and reads the logs of nodes.
// Drain runs only on the leader.
type maintenance struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedNodeLogsServer
	jobs *jobs
}

// Drain takes workers out of service. If r.Undo is set, it puts them back into service.
func (m *maintenance) Drain(ctx context.Context, r *pb.DrainRequest) (*pb.DrainResponse, error) {
	l, err := m.jobs.leader()
	if err != nil {
		return nil, err
	}
	state := l.c.fsm.Clone()
	known := state.Drained()
	for _, w := range state.JoinedWorkers() {
		known = append(known, w.Name)
	}
	known = append(known, l.sessions.Known()...)
	for _, id := range r.WorkerIds {
		if !slices.Contains(known, id) {
			return nil, status.Errorf(codes.NotFound, "the cluster has no worker %.100q%s", id, cmp.Or(suggest.DidYouMean(id, known), "; `lockstep nodes` lists the workers"))
		}
	}
	if _, err := l.c.propose(&cluster.Drain{Workers: r.WorkerIds, Return: r.Undo}); err != nil {
		return nil, l.c.toStatus(err)
	}
	l.wake()
	return &pb.DrainResponse{}, nil
}
