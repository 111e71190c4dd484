package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/watchdog"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file handles a coordinator that cannot write to its disk. The behavior depends on whether other coordinators can
// take over:
//
//	the disk   with other voters                        as the only voter
//	is full    Raft demotes the node to a follower      the node answers reads as a read-only leader
//	hangs      the node is fenced: it leaves Raft and   the node stays the leader and answers reads;
//	           fails all RPCs, as if it were dead       RPCs in progress wait
//
// A fenced node does not even forward RPCs, because it would not learn that a caller's certificate has been revoked. A
// stalled scheduling loop is treated like a hung disk (see internal/watchdog). For a disk that is only nearly full, see
// fulldisk.go.

// diskCheckEvery is how often the node checks whether it can write to its disk.
const diskCheckEvery = time.Second

// fenced reports whether this node must stop taking part in the cluster, because its disk or its scheduling loop hangs
// and other coordinators can take over.
func (c *Coordinator) fenced() bool { return c.raft.Disk().Err() != nil && !c.raft.Alone() }

// logHangs logs a message whenever the disk or the scheduling loop starts or stops hanging. It runs until ctx is
// canceled. It has no other duties, because logging may itself block on the hung disk.
func (c *Coordinator) logHangs(ctx context.Context) {
	for hung := false; ctxtime.Sleep(ctx, diskCheckEvery) == nil; {
		err := c.raft.Disk().Err()
		switch {
		case errors.Is(err, watchdog.ErrStalled) && !hung:
			c.log.Error("this coordinator has stopped making progress, so it takes no part in the cluster's decisions", zap.Error(err), zap.String("goroutines", watchdog.StackTraces()))
		case err != nil && !hung:
			c.log.Error("this coordinator takes no part in decisions until its disk works again", zap.Error(err))
		case err == nil && hung:
			c.log.Info("this coordinator takes part in decisions again")
		}
		hung = err != nil
	}
}

// handlesAsLeader reports whether this node can handle the given leader-only RPC itself. A leader that cannot write to its disk
// handles only read-only RPCs.
func (c *Coordinator) handlesAsLeader(method string) bool {
	l := c.leading.Load()
	return l != nil && (rpcPolicies[method].readOnly || !l.readOnly && c.raft.Disk().Err() == nil)
}

// diskGuard provides the gRPC interceptors that keep clients from blocking on a hung disk.
type diskGuard struct {
	c *Coordinator
	// handlers tracks the goroutines that run RPC handlers. When the disk hangs, an RPC returns early, but its handler
	// goroutine keeps running.
	handlers sync.WaitGroup
}

func (g *diskGuard) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := g.c.raft.Disk().Err(); err != nil && info.FullMethod == pb.Group_State_FullMethodName {
		return g.c.hungState(err), nil
	}
	return g.call(info.FullMethod, func() (any, error) { return handler(ctx, req) })
}

// join is the gRPC interceptor for clients that want to join the cluster and have no certificate yet. It guards their
// RPCs against a hung disk, and forwards the RPCs to the leader.
func (g *diskGuard) join(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	return g.call(info.FullMethod, func() (any, error) { return g.c.forward.unary(ctx, req, info, handler) })
}

func (g *diskGuard) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if g.c.readOnly() && info.FullMethod == pb.Sessions_Connect_FullMethodName {
		return g.c.notLeader(codes.FailedPrecondition, g.c.forward.leaderless())
	}
	_, err := g.call(info.FullMethod, func() (any, error) { return nil, handler(srv, stream) })
	return err
}

// call runs an RPC handler. If the disk hangs and other coordinators can take over, call returns Unavailable without
// waiting for the handler, so that the client tries another coordinator.
func (g *diskGuard) call(method string, handle func() (any, error)) (any, error) {
	if g.c.raft.Alone() || rpcPolicies[method].stateless {
		return handle()
	}
	var reply any
	done, disk := make(chan error, 1), g.c.raft.Disk()
	hung := disk.Err()
	if hung == nil {
		g.handlers.Go(func() {
			var err error
			reply, err = handle()
			done <- err
		})
	}
	for ; hung == nil; hung = disk.Err() {
		select {
		case err := <-done:
			return reply, err
		case <-disk.Hung():
		}
	}
	return nil, status.Error(codes.Unavailable, cannotWrite(g.c.conf.ID, hung))
}

func cannotWrite(id string, cause error) string {
	if errors.Is(cause, watchdog.ErrStalled) {
		return fmt.Sprintf("coordinator %s is not ready: %v", id, cause)
	}
	return fmt.Sprintf("coordinator %s cannot write its log: %v", id, cause)
}

// hungState builds the response to [admin.State] while the disk hangs. It omits the fields that would require disk
// access.
func (c *Coordinator) hungState(cause error) *pb.StateResponse {
	return &pb.StateResponse{Id: c.conf.ID, ClusterId: c.identity.ClusterID(), Version: buildinfo.Version(), Edition: buildinfo.Protocol,
		LogVersion: c.fsm.LogVersion(), NewestLogVersion: c.conf.newestLog, Applied: c.raft.AppliedIndex(), Addresses: c.raft.Members(), Members: slices.Sorted(maps.Keys(c.raft.Members())),
		Failure: cause.Error(), Stalled: errors.Is(cause, watchdog.ErrStalled)}
}
