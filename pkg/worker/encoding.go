package worker

import (
	"cmp"
	"context"
	"io"
	"sync"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRequest is the maximum size in bytes of a gRPC message that a worker accepts. The largest messages contain a
// tokenizer or an image to encode.
const maxRequest = 64 << 20

// encodingServer implements the Encoding gRPC service, through which the leader has idle workers decode images and
// tokenize texts.
type encodingServer struct {
	pb.UnimplementedEncodingServer
	host     *offload.Host
	log      *zap.Logger
	selfTest func() error
}

// newEncodingServer returns the worker's encoding service. By default, its child processes may together use at most a
// quarter of the worker's memory, because the worker may be assigned a job at any time.
func (w *worker) newEncodingServer() *encodingServer {
	children := w.config.Children
	children.Memory = cmp.Or(children.Memory, w.memory.limit/4)
	return &encodingServer{host: offload.NewHost(children, w.dataThreads, w.disk.Journal), log: w.config.Log, selfTest: sync.OnceValue(selftest.Run)}
}

// Encode runs the encoding tasks that the leader sends, until the leader closes the stream. If the first request is
// empty, Encode only discards the results that it has cached, and returns.
func (s *encodingServer) Encode(stream pb.Encoding_EncodeServer) error {
	if err := s.selfTest(); err != nil {
		s.log.Warn("refused to encode data for the leader, because this worker's self-test failed", zap.Error(err))
		return status.Error(codes.FailedPrecondition, err.Error())
	}

	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.Id == 0 {
		s.log.Warn("discarded the training data that this worker had preprocessed, because the leader found wrong results from one of " +
			"the workers")
		s.host.Forget()
		return nil
	}

	s.log.Info("encoding data for the leader")
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	inputs := make(chan offload.Numbered)
	go func() { cancel(receiveInputs(ctx, first, stream, inputs)) }() // This goroutine exits when the stream ends.
	var sending sync.Mutex
	err = s.host.Serve(ctx, first.Setup, inputs, func(result offload.Numbered) error {
		sending.Lock()
		defer sending.Unlock()
		return stream.Send(&pb.EncodeResponse{Id: result.ID, Output: result.Data, KeptSha256: result.Kept})
	})
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	s.log.Warn("this worker stopped helping the leader to prepare a dataset", zap.Error(err))
	return status.Error(codes.Aborted, err.Error())
}

// receiveInputs sends the request that was already received, and all later requests of the stream, to the inputs
// channel. It returns the error that ended the stream.
func receiveInputs(ctx context.Context, r *pb.EncodeRequest, stream pb.Encoding_EncodeServer, inputs chan<- offload.Numbered) (err error) {
	for err == nil {
		select {
		case inputs <- offload.Numbered{ID: r.Id, Data: r.Input, Piece: offload.Piece{Shard: r.Shard, Bytes: r.ShardBytes, End: r.ShardEnd}}:
			r, err = stream.Recv()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	// io.EOF means that the leader has sent all requests but is still waiting for results, so do not end the call yet.
	if err == io.EOF {
		<-ctx.Done()
	}
	return err
}
