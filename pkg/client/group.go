package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// restorePart is the number of bytes in a message of Restore.
const restorePart = 1 << 20

// AddCoordinator makes a coordinator that waits to join (--join) a member of the group. It
// returns once the new member has the whole state.
func (c *Client) AddCoordinator(ctx context.Context, id, address string) error {
	return c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		_, err := g.Add(ctx, &pb.AddRequest{Id: id, Address: address})
		return err
	})
}

// RemoveCoordinator ends the membership of a coordinator, which may be lost.
func (c *Client) RemoveCoordinator(ctx context.Context, id string) error {
	_, err := c.DismissCoordinator(ctx, id)
	return err
}

// DismissCoordinator is RemoveCoordinator that also reports whether the coordinator still serves users 15 seconds later,
// because it has not learned of its removal.
func (c *Client) DismissCoordinator(ctx context.Context, id string) (unaware bool, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		answer, err := g.Remove(ctx, &pb.RemoveRequest{Id: id})
		unaware = answer.GetUnaware()
		return err
	})
	return unaware, err
}

// Backup returns the state of the coordinators, for Restore, and the number of its jobs.
func (c *Client) Backup(ctx context.Context) (state []byte, jobs int64, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		stream, err := g.Backup(ctx, &pb.BackupRequest{IgnoresUnknownFields: true})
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

// Report says what came back after the cluster went back in time, what was found since, and what is lost.
func (c *Client) Report(ctx context.Context) (report *pb.ReportResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		report, err = pb.NewRecoveryClient(conn).Report(ctx, &pb.ReportRequest{})
		return false, err
	})
	return report, err
}

// Restore adds what the cluster lacks of a state that Backup returned, and returns the number of jobs in
// that state. A cluster that has jobs or datasets refuses the state of another.
func (c *Client) Restore(ctx context.Context, state []byte) (jobs int64, err error) {
	c.acceptOtherCluster(ctx)
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		stream, err := g.Restore(ctx)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(state, restorePart) {
			if stream.Send(&pb.RestoreRequest{State: part}) != nil {
				break // CloseAndRecv returns the reason
			}
		}
		answer, err := stream.CloseAndRecv()
		jobs = answer.GetJobs()
		return err
	})
	return jobs, err
}

// Limit changes what the jobs of one user may take together, unless the request names no change.
// It returns the limits of all users, and what they have now.
func (c *Client) Limit(ctx context.Context, change *pb.LimitRequest) (users []*pb.UserLimit, err error) {
	err = c.manage(ctx, func(ctx context.Context, g pb.GroupClient) error {
		answer, err := g.Limit(ctx, change)
		users = answer.GetUsers()
		return err
	})
	return users, err
}

// Drain takes workers out of service: their jobs move elsewhere. Nodes says when they have.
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

// Survey describes the workers that a job of this user may use. Coordinators of release 0.8 answer Unimplemented.
func (c *Client) Survey(ctx context.Context, r *pb.SurveyRequest) (answer *pb.SurveyResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (_ bool, err error) {
		answer, err = pb.NewPlanningClient(conn).Survey(ctx, r)
		return false, err
	})
	return answer, err
}

// manage is call for the Group service.
func (c *Client) manage(ctx context.Context, do func(context.Context, pb.GroupClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewGroupClient(conn))
	})
}
