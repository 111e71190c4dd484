package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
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

// What a coordinator does until it can write again:
//
//	its disk   with other voters                        as the only voter
//	is full    Raft makes it a follower                 a read-only leader answers reads
//	hangs      it is fenced: it leaves Raft, and ends   it stays the leader, and answers reads;
//	           and refuses calls, as if it were dead    calls in progress wait
//
// A fenced node forwards no calls, because it learns of no revocations. A loop that stands still counts as a disk
// that hangs (internal/watchdog).

// diskCheckEvery is the time between two looks at whether this node can write.
const diskCheckEvery = time.Second

// fenced reports whether the other coordinators must continue without this one.
func (c *Coordinator) fenced() bool { return c.raft.Disk().Err() != nil && !c.raft.Alone() }

// logHangs logs when the disk or a loop begins and ceases to hang, until ctx ends. It does nothing else, because the log may be on that disk.
func (c *Coordinator) logHangs(ctx context.Context) {
	for hung := false; ctxtime.Sleep(ctx, diskCheckEvery) == nil; {
		err := c.raft.Disk().Err()
		switch {
		case errors.Is(err, watchdog.ErrStalled) && !hung:
			c.log.Error("this coordinator takes no part in decisions", zap.Error(err), zap.String("goroutines", watchdog.StackTraces()))
		case err != nil && !hung:
			c.log.Error("this coordinator takes no part in decisions until its disk works again", zap.Error(err))
		case err == nil && hung:
			c.log.Info("this coordinator takes part in decisions again")
		}
		hung = err != nil
	}
}

// answers reports whether this node answers a call that is for the leader.
func (c *Coordinator) answers(method string) bool {
	l := c.leading.Load()
	return l != nil && (onlyReads(method) || !l.readOnly && c.raft.Disk().Err() == nil)
}

// onlyReads reports whether a call for the leader leaves the state unchanged.
func onlyReads(method string) bool {
	switch method {
	case pb.Jobs_List_FullMethodName, pb.Jobs_Get_FullMethodName, pb.Jobs_Logs_FullMethodName, pb.Jobs_Nodes_FullMethodName,
		pb.Jobs_Download_FullMethodName, pb.History_Describe_FullMethodName, pb.Searches_List_FullMethodName, pb.Searches_Get_FullMethodName,
		pb.DataSets_List_FullMethodName, pb.Group_Backup_FullMethodName, pb.Tokens_List_FullMethodName, pb.Submissions_Progress_FullMethodName,
		pb.Certificates_ListRevocations_FullMethodName, pb.Identities_ListIdentities_FullMethodName, pb.Recovery_Report_FullMethodName,
		pb.Jobs_Watch_FullMethodName, pb.Searches_Watch_FullMethodName, pb.Pending_List_FullMethodName:
		return true
	}
	return false
}

// diskGuard has the interceptors that keep callers from waiting for a disk.
type diskGuard struct {
	c        *Coordinator
	handlers sync.WaitGroup // they may outlive their calls
}

func (g *diskGuard) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := g.c.raft.Disk().Err(); err != nil && info.FullMethod == pb.Group_State_FullMethodName {
		return g.c.hungState(err), nil
	}
	return g.call(info.FullMethod, func() (any, error) { return handler(ctx, req) })
}

// join guards and forwards the calls of machines without a certificate.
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

// call runs a handler, but returns as soon as this node is fenced, so that the caller tries another one.
func (g *diskGuard) call(method string, handle func() (any, error)) (any, error) {
	if g.c.raft.Alone() || stateless(method) {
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

// stateless reports whether a call needs neither the disk nor the replicated state: health checks, reflection and relays.
func stateless(method string) bool {
	return strings.HasPrefix(method, "/grpc.") || strings.HasPrefix(method, "/"+pb.Tunnels_ServiceDesc.ServiceName+"/")
}

func cannotWrite(id string, cause error) string {
	if errors.Is(cause, watchdog.ErrStalled) {
		return fmt.Sprintf("coordinator %s is not ready: %v", id, cause)
	}
	return fmt.Sprintf("coordinator %s cannot write its log: %v", id, cause)
}

// hungState is the part of [admin.State] that needs no disk.
func (c *Coordinator) hungState(cause error) *pb.StateResponse {
	return &pb.StateResponse{Id: c.conf.ID, ClusterId: c.identity.ClusterID(), Version: buildinfo.Version(), Edition: buildinfo.Protocol,
		LogVersion: c.fsm.LogVersion(), NewestLogVersion: c.conf.newestLog, Applied: c.raft.AppliedIndex(), Addresses: c.raft.Members(), Members: slices.Sorted(maps.Keys(c.raft.Members())),
		Failure: cause.Error(), Stalled: errors.Is(cause, watchdog.ErrStalled)}
}
