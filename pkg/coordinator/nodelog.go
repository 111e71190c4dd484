package coordinator

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// nodeLogTimeout is how long another coordinator may take to send its log.
const nodeLogTimeout = 5 * time.Second

// NodeLog returns the end of a node's log. Only administrators may call it, because a log mentions the jobs and files
// of all users.
//
// Unlike most RPCs it is not forwarded to the leader, since the coordinators' logs matter most when there is no leader.
// Each coordinator answers for itself, and the leader also answers for the workers.
func (m *maintenance) NodeLog(ctx context.Context, r *pb.NodeLogRequest) (*pb.NodeLogResponse, error) {
	c := m.jobs.c
	if r.NodeId == c.conf.ID {
		return &pb.NodeLogResponse{Text: c.recentLog.String()}, nil
	}
	if address := c.raft.Members()[r.NodeId]; address != "" {
		return c.logOfCoordinator(ctx, r, address)
	}

	answer, err := c.forward.answer(ctx, r, pb.NodeLogs_NodeLog_FullMethodName, m.logOfWorker, time.Now().Add(leaderTimeout))
	if err != nil {
		return nil, err
	}
	return answer.(*pb.NodeLogResponse), nil
}

// logOfCoordinator asks another coordinator for its log. A failure has the code FailedPrecondition, so that the client
// reports it instead of retrying.
func (c *Coordinator) logOfCoordinator(ctx context.Context, r *pb.NodeLogRequest, address string) (*pb.NodeLogResponse, error) {
	// Do not pass the request on twice, or it would circle when a different coordinator has taken over the address.
	if len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "a different coordinator, %s, now answers at that address", c.conf.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, nodeLogTimeout)
	defer cancel()

	var answer *pb.NodeLogResponse
	conn, err := c.conns.get(address)
	if err == nil {
		answer, err = pb.NewNodeLogsClient(conn).NodeLog(outgoing(ctx), r)
	}
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "cannot fetch the log of coordinator %s, so read it on its machine: %s", r.NodeId, status.Convert(err).Message())
	}
	return answer, nil
}

// logOfWorker is the leader's handler for a request that names no coordinator.
func (m *maintenance) logOfWorker(_ context.Context, request any) (any, error) {
	l, err := m.jobs.leader()
	if err != nil {
		return nil, err
	}
	id := request.(*pb.NodeLogRequest).NodeId
	text, known := l.sessions.LogOf(id)
	switch {
	case !known:
		return nil, status.Errorf(codes.NotFound, "the cluster has no node %.100q; `lockstep nodes` lists the nodes", id)
	case text == "":
		return nil, status.Errorf(codes.FailedPrecondition, "worker %s has only just connected, and has sent no log yet; try again in a few seconds", id)
	}
	return &pb.NodeLogResponse{Text: text}, nil
}
