package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// restorePart is the number of bytes of a backup that Restore sends in each message.
const restorePart = 1 << 20

// AddCoordinator adds a coordinator to the Raft group. The coordinator must already be running with --join. The call
// returns once the new member has received the complete state.
func (c *Client) AddCoordinator(ctx context.Context, id, address string) error {
	return c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		_, err := g.Add(ctx, &pb.AddRequest{Id: id, Address: address})
		return err
	})
}

// RemoveCoordinator removes a coordinator from the Raft group. The coordinator does not have to be running.
func (c *Client) RemoveCoordinator(ctx context.Context, id string) error {
	_, err := c.DismissCoordinator(ctx, id)
	return err
}

// DismissCoordinator is like [Client.RemoveCoordinator], but also reports whether the coordinator is still unaware of
// its removal 15 seconds later, and therefore still serves users.
func (c *Client) DismissCoordinator(ctx context.Context, id string) (unaware bool, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		answer, err := g.Remove(ctx, &pb.RemoveRequest{Id: id})
		unaware = answer.GetUnaware()
		return err
	})
	return unaware, err
}

// Backup returns a snapshot of the coordinators' state, which can be passed to Restore, and the number of jobs in the
// snapshot.
func (c *Client) Backup(ctx context.Context) (state []byte, jobs int64, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		stream, err := g.Backup(ctx, &pb.BackupRequest{})
		if err != nil {
			return err
		}
		state, jobs = nil, 0
		_, err = each(stream, func(m *pb.BackupResponse) error {
			state, jobs = append(state, m.State...), jobs+m.Jobs
			return nil
		})
		return err
	})
	return state, jobs, err
}

// Report describes the outcome of restoring the cluster to an earlier state, for example from a backup. It lists what
// was restored, what has been recovered since, and what is lost.
func (c *Client) Report(ctx context.Context) (report *pb.ReportResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		report, err = pb.NewRecoveryClient(conn).Report(ctx, &pb.ReportRequest{})
		return false, err
	})
	return report, err
}

// Restore merges a snapshot from Backup into the cluster by adding whatever the cluster is missing. It returns the
// number of jobs in the snapshot. A cluster that already has jobs or datasets rejects a snapshot from a different
// cluster.
func (c *Client) Restore(ctx context.Context, state []byte) (jobs int64, err error) {
	c.acceptOtherCluster(ctx)
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		stream, err := g.Restore(ctx)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(state, restorePart) {
			if stream.Send(&pb.RestoreRequest{State: part}) != nil {
				break // CloseAndRecv below returns the reason for the failure.
			}
		}
		answer, err := stream.CloseAndRecv()
		jobs = answer.GetJobs()
		return err
	})
	return jobs, err
}

// Limit sets the quotas that apply to all jobs of one user together. If the request contains no change, Limit only
// reads. It returns the quotas and the current usage of all users.
func (c *Client) Limit(ctx context.Context, change *pb.LimitRequest) (users []*pb.UserLimit, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		answer, err := g.Limit(ctx, change)
		users = answer.GetUsers()
		return err
	})
	return users, err
}

// Drain takes workers out of service and moves their jobs to other workers. Call Nodes to find out when the jobs have
// moved.
func (c *Client) Drain(ctx context.Context, workers ...string) error {
	return c.drain(ctx, &pb.DrainRequest{WorkerIds: workers})
}

// Undrain returns workers to service.
func (c *Client) Undrain(ctx context.Context, workers ...string) error {
	return c.drain(ctx, &pb.DrainRequest{WorkerIds: workers, Undo: true})
}

func (c *Client) drain(ctx context.Context, r *pb.DrainRequest) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewMaintenanceClient(conn).Drain(ctx, r)
		return false, err
	})
}

// NodeLog returns the most recent lines of a coordinator's or a worker's log. It requires the role admin.
func (c *Client) NodeLog(ctx context.Context, node string) (text string, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		answer, err := pb.NewNodeLogsClient(conn).NodeLog(ctx, &pb.NodeLogRequest{NodeId: node})
		text = answer.GetText()
		return false, err
	})
	return text, err
}

// Survey returns the memory, cores and network speed of the workers that this user's job may use.
func (c *Client) Survey(ctx context.Context, r *pb.SurveyRequest) (answer *pb.SurveyResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (_ bool, err error) {
		answer, err = pb.NewPlanningClient(conn).Survey(ctx, r)
		return false, err
	})
	return answer, err
}

// manage calls do with a client for the Group service, and fails over to other coordinators as needed.
func (c *Client) manage(ctx context.Context, do func(context.Context, pb.GroupClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewGroupClient(conn))
	})
}
