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
	// joinTimeout bounds the wait until a new member has the state.
	joinTimeout = time.Minute
	// changeTimeout bounds the wait for Raft to accept a change of the members.
	changeTimeout = 5 * time.Second
)

// admin implements the Group service. Except for State, its handlers run only on the leader.
type admin struct {
	pb.UnimplementedGroupServer
	jobs *jobs
	c    *Coordinator
}

// State describes this node.
func (a *admin) State(_ context.Context, r *pb.StateRequest) (*pb.StateResponse, error) {
	out := &pb.StateResponse{
		Id: a.c.conf.ID, ClusterId: a.c.identity.ClusterID(), Version: buildinfo.Version(), Edition: buildinfo.Protocol,
		Applied: a.c.raft.AppliedIndex(), CertificateEnds: convert.ToTime(a.c.conf.Security.Ends()), Addresses: a.c.raft.Members(),
		LogVersion: a.c.fsm.LogVersion(), NewestLogVersion: a.c.conf.newestLog, Disk: a.c.conf.disk(), StoreAvailableBytes: int64(a.c.files.Room()), Backlog: a.c.files.Backlog(),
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

// Add makes a coordinator a member: at first without a vote, so that the group does not depend
// on it while it copies the state and the stored files.
func (a *admin) Add(ctx context.Context, r *pb.AddRequest) (*pb.AddResponse, error) {
	if _, err := a.jobs.leader(); err != nil {
		return nil, err
	}
	if _, _, err := net.SplitHostPort(r.Address); err != nil || r.Id == "" || len(raftnode.PeerName(r.Id, r.Address, buildinfo.LogVersion)) > raftnode.MaxName {
		return nil, status.Errorf(codes.InvalidArgument, "coordinator %q at %q: give a short name and host:port", r.Id, r.Address)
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
	if err := a.caughtUp(ctx, r.Address); err != nil {
		if !added {
			return nil, status.Errorf(codes.DeadlineExceeded, "%s is a member, but did not copy the state: %v", r.Id, err)
		}
		if err := a.c.raft.Retract(r.Id, r.Address, changeTimeout); err != nil {
			a.c.log.Warn("cannot remove a coordinator that did not join", zap.String("coordinator", r.Id), zap.Error(err))
		}
		return nil, status.Errorf(codes.DeadlineExceeded, "%s did not copy the state, so it is not a member: %v", r.Id, err)
	}
	if err := a.c.files.Supply(ctx, r.Id, r.Address); err != nil {
		return nil, err
	}
	if err := a.c.raft.Promote(r.Id, r.Address, changeTimeout); err != nil {
		return nil, a.changeStatus(err)
	}
	// A member that has not heard of the new vote refuses to elect the newcomer, whose log may be the longest.
	// So the group could not yet survive the loss of this node.
	for _, n := range a.c.coordinators(ctx) {
		if !n.Alive || n.Trouble != "" {
			continue
		}
		if err := a.caughtUp(ctx, n.Address); err != nil {
			return nil, status.Errorf(codes.DeadlineExceeded, "%s is a member, but %s does not know that yet: %v", r.Id, n.Id, err)
		}
	}
	a.c.log.Info("coordinator joined", zap.String("coordinator", r.Id), zap.String("address", r.Address))
	return &pb.AddResponse{}, nil
}

// changeStatus returns the status of a change of the members that has failed.
func (a *admin) changeStatus(err error) error {
	if errors.Is(err, raftnode.ErrConflict) {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return a.c.toStatus(fmt.Errorf("%w: %w", replica.ErrNotLeading, err))
}

// checkJoiner checks that the process at the address is the one to add.
func (a *admin) checkJoiner(ctx context.Context, r *pb.AddRequest, known raftnode.Peers) error {
	state, err := a.c.stateOf(ctx, r.Address)
	switch {
	case err != nil:
		return status.Errorf(codes.FailedPrecondition, "no coordinator answers at %s: start %s there with --join: %s; if it runs, it may be too far away, as %s", r.Address, r.Id, status.Convert(err).Message(), distanceAdvice())
	case a.c.incompatible(state) != "":
		return status.Errorf(codes.FailedPrecondition, "%s cannot join: %s", r.Id, a.c.incompatible(state))
	case state.Id != r.Id:
		return status.Errorf(codes.FailedPrecondition, "the coordinator at %s is called %s, not %s", r.Address, state.Id, r.Id)
	case len(state.Members) > 0 && known[r.Id] == "", a.c.identity.Foreign(state.ClusterId):
		return status.Errorf(codes.FailedPrecondition, "%s belongs to a group of its own (%s): start it with --join and a new --data-dir", r.Id, strings.Join(state.Members, ", "))
	}
	return a.checkDistance(ctx, r)
}

// checkDistance refuses a joiner whose round trip is too long in each of a few calls.
func (a *admin) checkDistance(ctx context.Context, r *pb.AddRequest) error {
	const calls = 5
	trip := changeTimeout
	for range calls {
		began := time.Now()
		if _, err := a.c.stateOf(ctx, r.Address); err != nil {
			return status.Errorf(codes.FailedPrecondition, "%s no longer answers at %s: %s", r.Id, r.Address, status.Convert(err).Message())
		}
		trip = min(trip, time.Since(began))
		if trip <= raftnode.MaxRoundTrip {
			return nil
		}
	}
	return status.Errorf(codes.FailedPrecondition, "%s cannot join: it answers %s after %s, and %s", r.Id, a.c.conf.ID, trip.Round(time.Millisecond), distanceAdvice())
}

func distanceAdvice() string {
	return fmt.Sprintf("coordinators need a round trip of at most %s: choose a machine nearer to the others", raftnode.MaxRoundTrip)
}

func (c *Coordinator) stateOf(ctx context.Context, address string) (*pb.StateResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	conn, err := c.conns.get(address)
	if err != nil {
		return nil, err
	}
	return pb.NewGroupClient(conn).State(ctx, &pb.StateRequest{}, grpc.WaitForReady(true)) // it may be starting
}

// membersAt is raftnode.Network.MembersAt.
func (c *Coordinator) membersAt(ctx context.Context, id, address string) raftnode.Peers {
	if state, err := c.stateOf(ctx, address); err == nil && state.Id == id && len(state.Members) > 0 && !c.identity.Foreign(state.ClusterId) {
		return state.Addresses
	}
	return nil
}

// clusterAt is raftnode.Network.ClusterAt. It does not wait for a node that is down.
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

// caughtUp waits until the coordinator at the address has applied what is committed now.
func (a *admin) caughtUp(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	target := a.c.raft.CommitIndex()
	for {
		state, err := a.c.stateOf(ctx, address)
		if err == nil && state.Applied >= target {
			return nil
		}
		if ctxtime.Sleep(ctx, pollEvery) != nil {
			return fmt.Errorf("it has %d of %d log entries after %s; its log says why", state.GetApplied(), target, joinTimeout)
		}
	}
}

// Remove ends the membership of a coordinator, unless the others could not elect a leader then.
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
		return nil, status.Errorf(codes.FailedPrecondition, "without %s, %d of %d coordinators would work, which is not a quorum: `lockstep nodes` names those that do not; repair or add some first", r.Id, alive, rest)
	case r.Id == a.c.conf.ID:
		if err := a.c.transferLeadership(ctx); err != nil {
			return nil, status.Errorf(codes.FailedPrecondition, "%s leads and cannot hand over: %v", r.Id, err)
		}
		return nil, a.c.notLeader(codes.Unavailable, r.Id+" handed over, to be removed by the new leader")
	}
	if err := a.c.files.Evacuate(ctx, r.Id); err != nil {
		return nil, err
	}
	if err := a.c.raft.Remove(r.Id, changeTimeout); err != nil {
		return nil, a.changeStatus(err)
	}
	a.c.log.Info("coordinator removed", zap.String("coordinator", r.Id))
	return &pb.RemoveResponse{}, nil
}
