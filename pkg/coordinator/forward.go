package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// leaderTimeout is how long an RPC waits for a leader to be elected. It allows for two election attempts with the
	// default ElectionTimeout: a follower notices a dead leader within 3 s, and campaigns again within 4 s if the other
	// followers had not noticed yet.
	leaderTimeout = 7 * time.Second
	pollEvery     = 20 * time.Millisecond
	// forwardedKey is the metadata key that marks a forwarded RPC, so that the RPC is not forwarded a second time.
	forwardedKey = "lockstep-forwarded"
)

// forwarder provides the gRPC interceptors that forward RPCs from a follower to the leader.
type forwarder struct {
	id, address, dataDir string // These fields describe this node.
	raft                 *raftnode.Node
	conns                *connPool
	leads                func(method string) bool // leads reports whether this node can handle the RPC itself, as the leader.
	stopping             context.Context
}

// unavailable returns an Unavailable status whose details contain the current leader's address.
func (f *forwarder) unavailable(message string) error {
	return withDetail(codes.Unavailable, message, &pb.NotLeader{LeaderAddress: f.raft.LeaderAddress()})
}

// route returns the connection on which to forward an RPC to the leader, or nil if this node should handle the RPC
// itself. If there is no leader, route waits for an election until the deadline.
func (f *forwarder) route(ctx context.Context, method string, deadline time.Time) (*grpc.ClientConn, error) {
	again := time.NewTicker(pollEvery)
	defer again.Stop()
	for {
		if f.leads(method) {
			return nil, nil
		}
		md, _ := metadata.FromIncomingContext(ctx)
		if len(md.Get(forwardedKey)) > 0 {
			return nil, f.unavailable("coordinator " + f.id + " is no longer the leader; try again")
		}
		if a := f.raft.LeaderAddress(); a != "" && a != f.address {
			return f.conns.get(a)
		}
		if time.Now().After(deadline) {
			return nil, withDetail(codes.Unavailable, f.leaderless(), &pb.NotLeader{None: true})
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		case <-f.stopping.Done():
			return nil, f.unavailable("coordinator " + f.id + " is stopping")
		}
	}
}

// leaderless returns a message for users that explains the most likely reason why the cluster has no leader.
func (f *forwarder) leaderless() string {
	if err := f.raft.Disk().Err(); err != nil {
		return cannotWrite(f.id, err)
	}
	if err := f.raft.WriteError(); err != nil {
		return cannotWrite(f.id, fmt.Errorf("%w; free disk space in %s, and the coordinator will continue", err, f.dataDir))
	}
	return fmt.Sprintf("the cluster has had no leader for %s: check that a quorum of the %d coordinators are running, can reach each other and have free disk space", leaderTimeout, len(f.raft.Voters()))
}

// unary handles a unary RPC locally or forwards it to the leader. Forwarded RPCs are safe to repeat, so if the leader
// fails before it responds, unary retries with the next leader.
func (f *forwarder) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if !rpcPolicies[info.FullMethod].forward {
		return handler(ctx, req)
	}
	if why := f.raft.NotMember(); why != "" {
		return nil, f.unavailable(why)
	}
	// Give a submission a request id if it has none, so that a retry cannot create a second job.
	if r, ok := req.(*pb.SubmitRequest); ok && r.RequestId == "" {
		r.RequestId = rand.Text()
	}
	if r, ok := req.(*pb.SubmitSearchRequest); ok && r.Job != nil && r.Job.RequestId == "" {
		r.Job.RequestId = rand.Text()
	}
	deadline := time.Now().Add(leaderTimeout)
	for {
		began := time.Now()
		answer, err := f.answer(ctx, req, info.FullMethod, handler, deadline)
		// If the attempt took longer than any wait for an election, the RPC itself was slow and has used up the
		// deadline. Set a new deadline, so that a retry has time to find the next leader.
		if routed := time.Now(); routed.Sub(began) > leaderTimeout+time.Second {
			deadline = routed.Add(leaderTimeout)
		}
		if status.Code(err) != codes.Unavailable || time.Now().After(deadline) || ctx.Err() != nil || f.stopping.Err() != nil {
			return answer, err
		}
		if md, _ := metadata.FromIncomingContext(ctx); len(md.Get(forwardedKey)) > 0 {
			return nil, err // Leave the retry to the node that forwarded this RPC.
		}
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return nil, status.FromContextError(err).Err()
		}
	}
}

func (f *forwarder) answer(ctx context.Context, req any, method string, handler grpc.UnaryHandler, deadline time.Time) (any, error) {
	conn, err := f.route(ctx, method, deadline)
	if err != nil {
		return nil, err
	}
	if conn == nil {
		return handler(ctx, req)
	}
	_, reply, err := messages(method)
	if err != nil {
		return nil, err
	}
	return reply, f.whileLeads(ctx, conn.Target(), func(ctx context.Context) error { return conn.Invoke(outgoing(ctx), method, req, reply) })
}

// whileLeads runs an RPC to the leader, whose address is given, and cancels the RPC if another node becomes the leader.
// Without this, an RPC to a former leader that hangs would block for a long time.
func (f *forwarder) whileLeads(ctx context.Context, address string, call func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		for ctxtime.Sleep(ctx, watchEvery) == nil {
			if a := f.raft.LeaderAddress(); a != "" && a != address {
				cancel(replica.ErrNotLeading)
			}
		}
	})
	err := call(ctx)
	if err != nil && errors.Is(context.Cause(ctx), replica.ErrNotLeading) {
		err = f.unavailable("the cluster's leader changed during the request; try again")
	}
	cancel(nil)
	watch.Wait()
	return err
}

// stream handles a streaming RPC locally or forwards it to the leader. Unlike unary, it never retries. If the stream
// breaks, the client must repeat the RPC, because only the client knows where to resume.
func (f *forwarder) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if !rpcPolicies[info.FullMethod].forward {
		return handler(srv, stream)
	}
	return f.toLeader(srv, stream, info, handler)
}

// toLeader forwards a streaming RPC to the leader, or handles it locally if this node is the leader.
func (f *forwarder) toLeader(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if why := f.raft.NotMember(); why != "" {
		return f.unavailable(why)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(f.stopping, cancel)()
	conn, err := f.route(ctx, info.FullMethod, time.Now().Add(leaderTimeout))
	if err != nil {
		return err
	}
	if conn == nil {
		return handler(srv, stream)
	}
	err = f.whileLeads(ctx, conn.Target(), func(ctx context.Context) error { return relay(ctx, stream, conn, info.FullMethod) })
	if err != nil && f.stopping.Err() != nil {
		return f.unavailable("coordinator " + f.id + " is stopping")
	}
	return err
}

// relay forwards a streaming RPC over conn, and copies the responses back to the client.
func relay(ctx context.Context, stream grpc.ServerStream, conn *grpc.ClientConn, method string) error {
	req, reply, err := messages(method)
	if err != nil {
		return err
	}
	onward, err := conn.NewStream(outgoing(ctx), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	// Forward all requests before reading any response. None of the forwarded RPCs responds before it has received its
	// last request.
	for {
		if err := stream.RecvMsg(req); err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		// io.EOF means that the leader ended the stream. RecvMsg below returns the actual status.
		if err := onward.SendMsg(req); err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		proto.Reset(req)
	}
	if err := onward.CloseSend(); err != nil {
		return err
	}
	for {
		proto.Reset(reply)
		if err := onward.RecvMsg(reply); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(reply); err != nil {
			return err
		}
	}
}

// outgoing returns the context for a forwarded RPC. Its metadata marks the RPC as forwarded and identifies the original
// user.
func outgoing(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(auth.UserOf(ctx).OnBehalf(ctx), forwardedKey, "1")
}

// messages returns empty request and response messages for a method.
func messages(method string) (req, reply proto.Message, err error) {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		return nil, nil, status.Error(codes.Unimplemented, err.Error())
	}
	desc, ok := found.(protoreflect.ServiceDescriptor)
	if !ok || desc.Methods().ByName(protoreflect.Name(name)) == nil {
		return nil, nil, status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	m := desc.Methods().ByName(protoreflect.Name(name))
	in, err := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	if err != nil {
		return nil, nil, status.Error(codes.Unimplemented, err.Error())
	}
	out, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	if err != nil {
		return nil, nil, status.Error(codes.Unimplemented, err.Error())
	}
	return in.New().Interface(), out.New().Interface(), nil
}
