package coordinator

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// joinTimeout is how long a new coordinator may take to copy the replicated state.
	joinTimeout = time.Minute
	// changeTimeout is how long to wait for Raft to accept a membership change.
	changeTimeout = 5 * time.Second
)

// admin implements the Group service, which administers the cluster. All of its handlers except State run only on the
// leader.
type admin struct {
	pb.UnimplementedGroupServer
	jobs *jobs
	c    *Coordinator
}

// State returns the status of this node, such as its version, its progress in the Raft log and its free disk space.
func (a *admin) State(_ context.Context, r *pb.StateRequest) (*pb.StateResponse, error) {
	out := &pb.StateResponse{
		Id: a.c.conf.ID, ClusterId: a.c.identity.ClusterID(), Version: buildinfo.Version(), Edition: buildinfo.Protocol,
		Applied: a.c.raft.AppliedIndex(), CertificateEnds: convert.ToTime(a.c.conf.Security.Ends()), Addresses: a.c.raft.Members(),
		LogVersion: a.c.fsm.LogVersion(), NewestLogVersion: a.c.conf.newestLog, Disk: a.c.conf.disk(), StoreAvailableBytes: a.c.storeRoom(), Backlog: a.c.files.Backlog(),
	}
	if err := a.c.raft.WriteError(); err != nil {
		out.Failure, out.Stalled = err.Error(), errors.Is(err, watchdog.ErrStalled)
	}
	for _, s := range a.c.raft.GetConfiguration().Configuration().Servers {
		out.Members = append(out.Members, string(s.ID))
	}
	slices.Sort(out.Members)
	if r.Digest {
		text, err := a.c.fsm.Clone().Snapshot()
		if err != nil {
			return nil, a.c.toStatus(err)
		}
		out.Sha256 = fmt.Sprintf("%x", sha256.Sum256(text))
	}
	return out, nil
}

// Add adds a coordinator to the Raft group. The new coordinator starts as a non-voter, so that the quorum does not
// depend on it while it copies the state and the stored files. It is promoted to a voter afterwards.
func (a *admin) Add(ctx context.Context, r *pb.AddRequest) (*pb.AddResponse, error) {
	if _, err := a.jobs.leader(); err != nil {
		return nil, err
	}
	if _, _, err := net.SplitHostPort(r.Address); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "cannot add coordinator %q: its address %q does not have the form host:port", r.Id, r.Address)
	}
	if r.Id == "" {
		return nil, status.Errorf(codes.InvalidArgument, "cannot add the coordinator at %q: its name is missing", r.Address)
	}
	if len(raftnode.PeerName(r.Id, r.Address, buildinfo.LogVersion)) > raftnode.MaxName {
		return nil, status.Errorf(codes.InvalidArgument, "cannot add coordinator %q at %q: its name and address are too long; choose a shorter name", r.Id, r.Address)
	}
	known := a.c.raft.Members()
	if old, ok := known[r.Id]; ok && old != r.Address {
		return nil, status.Errorf(codes.FailedPrecondition, "%s is already a coordinator, at %s: choose another name", r.Id, old)
	}
	if err := a.checkJoiner(ctx, r, known); err != nil {
		return nil, err
	}
	added, err := a.c.raft.Add(ctx, r.Id, r.Address, changeTimeout)
	if err != nil {
		return nil, a.changeStatus(err)
	}
	if err := a.awaitCatchUp(ctx, r.Address); err != nil {
		if !added {
			return nil, status.Errorf(codes.DeadlineExceeded, "coordinator %s is a member of the cluster, but did not copy the cluster's state in time: %v", r.Id, err)
		}
		if err := a.c.raft.Retract(r.Id, r.Address, changeTimeout); err != nil {
			a.c.log.Warn("a new coordinator failed to join, and it could not be removed from the list of coordinators", zap.String("coordinator", r.Id), zap.Error(err))
		}
		return nil, status.Errorf(codes.DeadlineExceeded, "coordinator %s did not copy the cluster's state in time, so it is not a member: %v", r.Id, err)
	}
	if err := a.c.files.Supply(ctx, r.Id, r.Address); err != nil {
		return nil, err
	}
	if err := a.c.raft.Promote(r.Id, r.Address, changeTimeout); err != nil {
		return nil, a.changeStatus(err)
	}
	// Wait until the other members have learned that the new coordinator is a voter. Until then they would refuse to
	// elect it, even if it had the longest log. The group might then be unable to replace this leader.
	for _, n := range a.c.coordinators(ctx) {
		if !n.Alive || n.Trouble != "" {
			continue
		}
		if err := a.awaitCatchUp(ctx, n.Address); err != nil {
			return nil, status.Errorf(codes.DeadlineExceeded, "coordinator %s was added, but coordinator %s has not learned of the change yet: %v", r.Id, n.Id, err)
		}
	}
	return &pb.AddResponse{}, nil
}

// changeStatus converts the error of a failed membership change to a gRPC status.
func (a *admin) changeStatus(err error) error {
	if errors.Is(err, raftnode.ErrConflict) {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return a.c.toStatus(fmt.Errorf("%w: %w", replica.ErrNotLeading, err))
}

// checkJoiner checks that the process at r.Address is the coordinator named in the request, and that it is able to join
// this group.
func (a *admin) checkJoiner(ctx context.Context, r *pb.AddRequest, known raftnode.Peers) error {
	state, err := a.c.stateOf(ctx, r.Address)
	switch {
	case err != nil:
		return status.Errorf(codes.FailedPrecondition, "no coordinator answers at %s (%s). Start %s there with --join. "+
			"If it is already running, the network may be too slow: %s", r.Address, status.Convert(err).Message(), r.Id, distanceAdvice())
	case a.c.incompatible(state) != "":
		return status.Errorf(codes.FailedPrecondition, "coordinator %s cannot join: %s", r.Id, a.c.incompatible(state))
	case state.Id != r.Id:
		return status.Errorf(codes.FailedPrecondition, "the coordinator at %s is called %s, not %s", r.Address, state.Id, r.Id)
	case len(state.Members) > 0 && known[r.Id] == "", a.c.identity.Foreign(state.ClusterId):
		return status.Errorf(codes.FailedPrecondition, "coordinator %s already belongs to another cluster (with the coordinators %s): start it with --join and a new --data-dir", r.Id, strings.Join(state.Members, ", "))
	}
	return a.checkDistance(ctx, r)
}

// checkDistance rejects a joining coordinator whose round-trip time is too long for Raft. It tries up to five times,
// and one fast response is enough.
func (a *admin) checkDistance(ctx context.Context, r *pb.AddRequest) error {
	const calls = 5
	trip := changeTimeout
	for range calls {
		began := time.Now()
		if _, err := a.c.stateOf(ctx, r.Address); err != nil {
			return status.Errorf(codes.FailedPrecondition, "cannot add coordinator %s, because it no longer answers at %s: %s",
				r.Id, r.Address, status.Convert(err).Message())
		}
		trip = min(trip, time.Since(began))
		if trip <= raftnode.MaxRoundTrip {
			return nil
		}
	}
	return status.Errorf(codes.FailedPrecondition, "coordinator %s cannot join: a network round trip between it and %s takes %s, but %s", r.Id, a.c.conf.ID, trip.Round(time.Millisecond), distanceAdvice())
}

func distanceAdvice() string {
	return fmt.Sprintf("coordinators need a round trip of at most %s. Choose a machine nearer to the others", raftnode.MaxRoundTrip)
}

func (c *Coordinator) stateOf(ctx context.Context, address string) (*pb.StateResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	conn, err := c.conns.get(address)
	if err != nil {
		return nil, err
	}
	// Wait for the connection, because the other coordinator may still be starting.
	return pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{}, grpc.WaitForReady(true))
}

// membersAt asks another coordinator for the group's members. It returns nil if that coordinator does not respond or
// belongs to another cluster. It implements [raftnode.Network.MembersAt].
func (c *Coordinator) membersAt(ctx context.Context, id, address string) raftnode.Peers {
	if state, err := c.stateOf(ctx, address); err == nil && state.Id == id && len(state.Members) > 0 && !c.identity.Foreign(state.ClusterId) {
		return state.Addresses
	}
	return nil
}

// clusterAt asks another coordinator for the id of its cluster. If that coordinator is down, clusterAt returns ""
// without waiting. It implements [raftnode.Network.ClusterAt].
func (c *Coordinator) clusterAt(ctx context.Context, id, address string) string {
	conn, err := c.conns.get(address)
	if err != nil {
		return ""
	}
	if state, err := pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{}); err == nil && state.Id == id {
		return state.ClusterId
	}
	return ""
}

// awaitCatchUp waits until the coordinator at the given address has applied all log entries that were already committed
// when the wait began.
func (a *admin) awaitCatchUp(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	target := a.c.raft.CommitIndex()
	for {
		state, err := a.c.stateOf(ctx, address)
		if err == nil && state.Applied >= target {
			return nil
		}
		if ctxtime.Sleep(ctx, pollEvery) != nil {
			return fmt.Errorf("it has copied only %d of %d Raft log entries after %s; see its log for the cause", state.GetApplied(), target, joinTimeout)
		}
	}
}

// Remove removes a coordinator from the Raft group. It fails if too few of the remaining voters are healthy to form a
// quorum.
func (a *admin) Remove(ctx context.Context, r *pb.RemoveRequest) (*pb.RemoveResponse, error) {
	if _, err := a.jobs.leader(); err != nil {
		return nil, err
	}
	alive, rest := 0, 0
	present, voters := false, a.c.raft.Voters()
	for _, n := range a.c.coordinators(ctx) {
		switch {
		case n.Id == r.Id:
			present = true
		case voters[n.Id] == "":
		case n.Alive && n.Trouble == "":
			alive, rest = alive+1, rest+1
		default:
			rest++
		}
	}
	switch {
	case !present:
		return nil, status.Errorf(codes.NotFound, "%s is not a coordinator of this cluster; `lockstep nodes` lists them", r.Id)
	case alive <= rest/2:
		return nil, status.Errorf(codes.FailedPrecondition, "cannot remove %s: only %d of %d remaining coordinators would work, which is not a quorum. Repair the others (see `lockstep nodes`), or add a coordinator first", r.Id, alive, rest)
	case r.Id == a.c.conf.ID:
		if err := a.c.transferLeadership(ctx); err != nil {
			return nil, status.Errorf(codes.FailedPrecondition, "cannot remove %s, because it is the leader and could not transfer the leadership: %v", r.Id, err)
		}
		return nil, a.c.notLeader(codes.Unavailable, r.Id+" has transferred the leadership so that the new leader can remove it; repeat the request")
	}
	// Before the coordinator leaves, make sure that a quorum of the remaining coordinators has its files.
	if err := a.c.files.Evacuate(ctx, r.Id); err != nil {
		return nil, err
	}
	if err := a.c.raft.Remove(r.Id, changeTimeout); err != nil {
		return nil, a.changeStatus(err)
	}
	return &pb.RemoveResponse{}, nil
}
