package worker

import (
	"cmp"
	"context"
	"io"
	"sync"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/format/selftest"
	"github.com/lockstep-ml/lockstep/internal/input/offload"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRequest bounds the bytes of a message to a worker. The largest have a tokenizer or an image to encode.
const maxRequest = 64 << 20

// encodingServer implements the Encoding service.
type encodingServer struct {
	pb.UnimplementedEncodingServer
	host     *offload.Host
	log      *zap.Logger
	selfTest func() error
}

// newEncodingServer returns a server whose children together need at most a quarter of the worker's memory, since
// the worker may get a job at any time.
func (w *worker) newEncodingServer() *encodingServer {
	children := w.config.Children
	children.Memory = cmp.Or(children.Memory, w.memory.limit/4)
	return &encodingServer{host: offload.NewHost(children, w.dataThreads, w.disk.Journal), log: w.config.Log, selfTest: sync.OnceValue(selftest.Run)}
}

// Encode runs tasks of the leader until that hangs up. A call that begins with an empty request only drops the kept results.
func (s *encodingServer) Encode(stream pb.Encoding_EncodeServer) error {
	if err := s.selfTest(); err != nil {
		s.log.Warn("refused to encode data for the leader", zap.Error(err))
		return status.Error(codes.FailedPrecondition, err.Error())
	}

	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.Id == 0 {
		s.log.Warn("dropped the encoded data, because the leader got a wrong result from some worker")
		s.host.Forget()
		return nil
	}

	s.log.Info("encoding data for the leader")
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	inputs := make(chan offload.Numbered)
	go func() { cancel(receiveInputs(ctx, first, stream, inputs)) }() // ends with the stream
	var sending sync.Mutex
	err = s.host.Serve(ctx, first.Setup, inputs, func(result offload.Numbered) error {
		sending.Lock()
		defer sending.Unlock()
		return stream.Send(&pb.EncodeResponse{Id: result.ID, Output: result.Data})
	})
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	s.log.Warn("stopped encoding data for the leader", zap.Error(err))
	return status.Error(codes.Aborted, err.Error())
}

// receiveInputs passes on the tasks of a stream, r first, and returns why the stream has ended.
func receiveInputs(ctx context.Context, r *pb.EncodeRequest, stream pb.Encoding_EncodeServer, inputs chan<- offload.Numbered) (err error) {
	for err == nil {
		select {
		case inputs <- offload.Numbered{ID: r.Id, Data: r.Input}:
			r, err = stream.Recv()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err == io.EOF { // the caller still waits for results
		<-ctx.Done()
	}
	return err
}
