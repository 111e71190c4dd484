package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// A coordinator is reported as lagging only if it is still behind after lagTimeout has passed and it has been
	// polled at least lagCalls times. The minimum number of polls protects a distant coordinator, which needs several
	// network round trips to catch up.
	lagTimeout = 500 * time.Millisecond
	lagCalls   = 3

	logTrouble = "it cannot write its log: "
)

// Nodes lists the coordinators and workers.
func (s *jobs) Nodes(ctx context.Context, _ *pb.NodesRequest) (*pb.NodesResponse, error) {
	l, err := s.leader()
	if err != nil {
		return nil, err
	}
	// A leader whose scheduling loop is stuck has outdated information about which workers are alive.
	if err := s.c.stalled(); err != nil {
		return nil, status.Error(codes.Unavailable, cannotWrite(s.c.conf.ID, err))
	}
	return &pb.NodesResponse{ClusterId: s.c.identity.ClusterID(), Coordinators: s.c.coordinators(ctx), Workers: l.sessions.List(), JobsWithoutModel: s.c.jobsWithoutModel(),
		LogUpgradePending: s.c.upgradePending()}, nil
}

func (c *Coordinator) jobsWithoutModel() (ids []string) {
	for _, j := range c.fsm.Jobs() {
		if j.LacksModel() {
			ids = append(ids, j.ID)
		}
	}
	return ids
}

// coordinators lists all coordinators of the group with their health. It probes the other coordinators concurrently.
func (c *Coordinator) coordinators(ctx context.Context) []*pb.Coordinator {
	var out []*pb.Coordinator
	var wg sync.WaitGroup
	for id, a := range c.raft.Members() {
		node := &pb.Coordinator{Id: id, Address: a, Leader: id == c.conf.ID, Alive: id == c.conf.ID}
		out = append(out, node)
		if node.Alive {
			c.describeSelf(node)
		} else {
			wg.Go(func() { c.probeCoordinator(ctx, node) })
		}
	}
	wg.Wait()
	voters := c.raft.Voters()
	for _, n := range out {
		if n.Alive && n.Trouble == "" && voters[n.Id] == "" {
			n.Trouble = fmt.Sprintf("it cannot vote in elections yet; if adding it was interrupted, repeat `lockstep cluster add %s=%s`", n.Id, n.Address)
		}
	}
	slices.SortFunc(out, func(a, b *pb.Coordinator) int { return cmp.Compare(a.Id, b.Id) })
	return out
}

func (c *Coordinator) describeSelf(node *pb.Coordinator) {
	node.Version, node.CertificateEnds = buildinfo.Version(), convert.ToTime(c.conf.Security.Ends())
	if err := c.raft.WriteError(); err != nil && c.raft.Alone() {
		node.Trouble = logTrouble + err.Error()
	}
	if c.raft.Disk().Err() == nil {
		node.Disk, node.StoreAvailableBytes, node.Backlog = c.conf.disk(), c.storeRoom(), c.files.Backlog()
	}
}

// probeCoordinator checks the health of another coordinator, and records the result in the given message. A healthy
// coordinator responds, and soon catches up with the Raft log entries that the probing coordinator has applied.
func (c *Coordinator) probeCoordinator(ctx context.Context, node *pb.Coordinator) {
	conn, err := c.conns.get(node.Address)
	if err != nil {
		return
	}

	target, began := c.raft.AppliedIndex(), time.Now()
	for calls := 0; calls < lagCalls || time.Since(began) < lagTimeout; calls++ {
		ping, cancel := context.WithTimeout(ctx, raftnode.CallTimeout)
		state, err := pb.NewGroupClient(conn).State(ping, &pb.StateRequest{})
		cancel()

		switch {
		case err == nil && state.Id != node.Id: // A different coordinator now listens at this address.
			return
		case err == nil && c.incompatible(state) != "":
			node.Trouble = c.incompatible(state)
		case err == nil && state.Stalled:
			node.Trouble = state.Failure
		case err == nil && state.Failure != "":
			node.Trouble = logTrouble + state.Failure
		case err == nil && len(state.Members) > 0 && !slices.Contains(state.Members, c.conf.ID), c.identity.Foreign(state.GetClusterId()):
			node.Trouble = "it belongs to another group: if it was recovered with --forget-others, stop the other coordinators; otherwise stop it, and add it again with a new --data-dir"
		case err == nil && state.Applied < target:
			node.Trouble = fmt.Sprintf("it is %d Raft log entries behind the leader; see its own log for the cause", target-state.Applied)
		case err == nil:
			node.Trouble = ""
		}
		if err == nil {
			node.Alive, node.Version, node.CertificateEnds = true, state.Version, state.CertificateEnds
			node.Disk, node.StoreAvailableBytes, node.Backlog = state.Disk, state.StoreAvailableBytes, state.Backlog
		}
		if err != nil || node.Trouble == "" || ctxtime.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}
