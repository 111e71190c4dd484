package allreduce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"

	lockstepv1 "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// grpcDialer implements dialer with a standard grpc-go client.
type grpcDialer struct {
	cc   *grpc.ClientConn
	pool bufferPool
}

func newGRPCDialer(address string, opts []grpc.DialOption) (*grpcDialer, error) {
	cc, err := grpc.NewClient(address, append(dialOptions(), opts...)...)
	if err != nil {
		return nil, fmt.Errorf("the address is not valid: %w", err)
	}
	return &grpcDialer{cc: cc}, nil
}

func (d *grpcDialer) reached() bool { return d.cc.GetState() == connectivity.Ready }
func (d *grpcDialer) close() error  { return d.cc.Close() }

func (d *grpcDialer) open(ctx context.Context, md metadata.MD) (rightStream, error) {
	life, end := context.WithCancel(metadata.NewOutgoingContext(context.Background(), md))
	stop := context.AfterFunc(ctx, end)
	s, err := openRing(life, d.cc)
	if err == nil && stop() {
		return &grpcRight{stream: s, end: end, pool: &d.pool}, nil
	}
	end()
	return nil, errors.Join(context.Cause(ctx), err)
}

// openRing opens a Peer.Ring stream and waits until the neighbour has accepted it.
func openRing(ctx context.Context, cc *grpc.ClientConn) (grpc.ClientStream, error) {
	desc := &grpc.StreamDesc{StreamName: "Ring", ClientStreams: true, ServerStreams: true}
	s, err := cc.NewStream(ctx, desc, lockstepv1.Peer_Ring_FullMethodName, grpc.WaitForReady(true))
	if err != nil {
		return nil, err
	}
	md, err := s.Header()
	if err != nil {
		return nil, err
	}
	if len(md.Get(keyAccepted)) == 0 {
		if err := s.RecvMsg(&inFrame{}); err != nil {
			return nil, err
		}
		return nil, errNotTaken
	}
	return s, nil
}

// grpcRight implements rightStream, the outgoing stream to the next rank, with grpc-go.
type grpcRight struct {
	stream grpc.ClientStream
	end    context.CancelFunc
	pool   *bufferPool
}

func (r *grpcRight) send(h Header, payload []byte) error {
	return r.stream.SendMsg(r.pool.frame(h, payload))
}
func (r *grpcRight) closeSend() error { return r.stream.CloseSend() }
func (r *grpcRight) hangUp()          { r.end() }

func (r *grpcRight) release() {}

func (r *grpcRight) wait() error {
	var f inFrame
	err := r.stream.RecvMsg(&f)
	if err == nil {
		f.data.Free()
		return fmt.Errorf("%w: it answered on a one-way stream", ErrFrame)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// grpcLeft implements leftStream, the incoming stream from the previous rank, with grpc-go.
type grpcLeft struct{ grpc.ServerStream }

func (l grpcLeft) accept() error { return l.SendHeader(metadata.Pairs(keyAccepted, "1")) }

func (l grpcLeft) release() {}

func (l grpcLeft) near() bool { return false }

func (l grpcLeft) take(time.Duration) (*Segment, error) { return nil, nil }

func (l grpcLeft) recv(*inPlace) (*Segment, error) {
	var f inFrame
	if err := l.RecvMsg(&f); err != nil {
		return nil, err
	}
	return f.segment()
}
