package encoders

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// encodeCall is one gRPC stream (Encoding.Encode) to a worker that helps to prepare a dataset. It can carry many tasks,
// such as decoding images, at once.
type encodeCall struct {
	ctx         context.Context
	cancel      context.CancelCauseFunc
	setupNumber int
	setup       []byte
	requests    chan *pb.EncodeRequest

	mu      sync.Mutex // guards the fields below
	lastID  int64
	kept    map[intake.Tag]bool // the tasks whose results the worker had cached when the stream opened
	waiting map[int64]chan *pb.EncodeResponse
	// silence cancels the stream if the worker returns no result for encodeTimeout while tasks are pending.
	silence *time.Timer
}

func newEncodeCall(ctx context.Context, setupNumber int, setup []byte) *encodeCall {
	c := &encodeCall{setupNumber: setupNumber, setup: setup, requests: make(chan *pb.EncodeRequest), waiting: map[int64]chan *pb.EncodeResponse{}}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	c.silence = time.AfterFunc(encodeTimeout, func() { c.cancel(fmt.Errorf("the worker returned no encoded data for %s", encodeTimeout)) })
	return c
}

// exchange opens the stream, and then sends tasks and delivers their results until the stream ends.
func (c *encodeCall) exchange(conn grpc.ClientConnInterface) error {
	defer c.silence.Stop()
	stream, err := pb.NewEncodingClient(conn).Encode(c.ctx, grpc.MaxCallRecvMsgSize(maxEncodeMessage))
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		for setup := c.setup; ; setup = nil {
			select {
			case r := <-c.requests:
				r.Setup = setup
				_ = stream.Send(r) // Ignore the error: Recv below returns the cause.
			case <-c.ctx.Done():
				return
			}
		}
	})
	for {
		r, err := stream.Recv()
		if err != nil {
			c.cancel(err)
			return err
		}
		c.deliver(r)
	}
}

func (c *encodeCall) deliver(r *pb.EncodeResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Id == 0 {
		c.kept = intake.ParseTags(r.Output)
	}
	result := c.waiting[r.Id]
	if result == nil {
		return
	}
	result <- r
	delete(c.waiting, r.Id)
	c.silence.Stop()
	if len(c.waiting) > 0 {
		c.silence.Reset(encodeTimeout)
	}
}

// hasCached reports whether the worker has cached the result of the task with this tag from an earlier stream. c may be
// nil.
func (c *encodeCall) hasCached(tag intake.Tag) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kept[tag]
}

// run sends one task to the worker and waits for its result.
func (c *encodeCall) run(ctx context.Context, t intake.Task) (*pb.EncodeResponse, error) {
	result := make(chan *pb.EncodeResponse, 1)
	c.mu.Lock()
	c.lastID++
	request := &pb.EncodeRequest{Id: c.lastID, Input: t.Input, Shard: t.Piece.Shard, ShardBytes: t.Piece.Bytes, ShardEnd: t.Piece.End}
	c.waiting[c.lastID] = result
	if len(c.waiting) == 1 {
		c.silence.Reset(encodeTimeout)
	}
	c.mu.Unlock()
	for requests := c.requests; ; {
		select {
		case requests <- request:
			requests = nil
		case answer := <-result:
			if len(answer.Output) == 0 {
				return nil, errors.New("the worker failed to encode its part of the dataset")
			}
			return answer, nil
		case <-c.ctx.Done():
			return nil, context.Cause(c.ctx)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// forgetResults makes a worker discard its cached results, by sending it an empty request.
func forgetResults(ctx context.Context, conn grpc.ClientConnInterface) error {
	ctx, cancel := context.WithTimeout(ctx, encodeTimeout)
	defer cancel()
	stream, err := pb.NewEncodingClient(conn).Encode(ctx)
	if err != nil {
		return err
	}

	_ = stream.Send(&pb.EncodeRequest{}) // Ignore the error: Recv below returns the cause.
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
