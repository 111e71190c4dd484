package coordinator

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxOverflowFiles limits the memory of an overflow. It is far more than the files that clients announce at once.
const maxOverflowFiles = 1 << 18

// overflow provides the gRPC interceptors that forward an upload to the leader if this follower has no space for it.
// The client may know no other coordinator, as is the case for a browser or behind a forwarded port.
//
// A client announces its files with Files.Missing, and then streams them with Files.Send. The stream must go to the
// node that has accepted the announcement.
type overflow struct {
	forward *forwarder

	mu       sync.Mutex      // guards atLeader
	atLeader map[string]bool // holds the hashes of the files whose latest announcement went to the leader
}

func (o *overflow) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	answer, err := handler(ctx, req)
	r, ok := req.(*pb.MissingRequest)
	if !ok || r.Output { // A worker that uploads a checkpoint or a model tries the other coordinators itself.
		return answer, err
	}

	var leader *grpc.ClientConn
	if status.Code(err) == codes.ResourceExhausted {
		// Ignore the error: without a leader, the client gets this node's refusal.
		leader, _ = o.forward.route(ctx, info.FullMethod, time.Now().Add(leaderTimeout))
	}
	o.remember(r.Files, leader != nil)
	if leader == nil {
		return answer, err
	}
	return pb.NewFilesClient(leader).Missing(outgoing(ctx), r)
}

func (o *overflow) remember(files []*pb.FilePart, atLeader bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.atLeader == nil || len(o.atLeader) >= maxOverflowFiles {
		o.atLeader = map[string]bool{}
	}
	for _, f := range files {
		delete(o.atLeader, string(f.GetSha256()))
		if atLeader {
			o.atLeader[string(f.GetSha256())] = true
		}
	}
}

func (o *overflow) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	o.mu.Lock()
	unused := len(o.atLeader) == 0
	o.mu.Unlock()
	if unused || info.FullMethod != pb.Files_Send_FullMethodName {
		return handler(srv, stream)
	}

	peeked := &peekedStream{ServerStream: stream, first: new(pb.FileChunk)}
	peeked.err = stream.RecvMsg(peeked.first)
	o.mu.Lock()
	atLeader := o.atLeader[string(peeked.first.Sha256)]
	o.mu.Unlock()
	if !atLeader {
		return handler(srv, peeked)
	}
	return o.forward.toLeader(srv, peeked, info, handler)
}

// peekedStream is an upload whose first chunk was already received. RecvMsg returns that chunk first.
type peekedStream struct {
	grpc.ServerStream
	first *pb.FileChunk // nil once RecvMsg has returned it
	err   error         // the error from receiving the first chunk
}

func (p *peekedStream) RecvMsg(m any) error {
	if p.first == nil {
		return p.ServerStream.RecvMsg(m)
	}
	proto.Merge(m.(proto.Message), p.first)
	p.first = nil
	return p.err
}
