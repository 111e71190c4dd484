package worker

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/trainer/unfinished"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// chunkBytes is the maximum size of the chunks in which training states and models are sent.
const chunkBytes = 1 << 20

// These are the sizes of gRPC's flow-control window and of its socket buffers, in bytes.
const (
	streamWindow = 16 << 20
	socketBuffer = 512 << 10
)

// peerServer implements the Peer and Inspection gRPC services. Other workers call Peer to copy the training state,
// while the all-reduce hub serves their Peer.Ring calls.
// Coordinators call both services, to fetch a model, to run it on test data, and to read the worker's
// timeline.
type peerServer struct {
	pb.UnimplementedPeerServer
	pb.UnimplementedInspectionServer
	pb.UnimplementedConversionServer
	exports *exports
	// timeout is how long FetchState waits for the requested state to be published.
	timeout  time.Duration
	model    func(context.Context, *pb.FetchModelRequest) (_ io.ReadCloser, size int64, release func(), err error)
	examiner *examiner
	// withUnfinished converts a job's checkpoint to a model, and passes the model to the callback.
	withUnfinished func(context.Context, *pb.Assignment, func(*unfinished.Model) error) error
	times          *timeline.Recorder
	cpuWait        *cpuWait
}

// newServer returns the worker's gRPC server. Its keepalive timeout is very long, because clients may stop reading
// while they wait for their disks, and they enforce their own deadlines.
func newServer(hub *allreduce.Hub, creds credentials.TransportCredentials) *grpc.Server {
	return grpc.NewServer(
		grpc.Creds(hub.ServerCredentials(creds)),
		grpc.WaitForHandlers(true),
		grpc.MaxRecvMsgSize(maxRequest),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(streamWindow),
		grpc.ReadBufferSize(socketBuffer),
		grpc.WriteBufferSize(socketBuffer),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: time.Hour}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	)
}

func (p *peerServer) register(server *grpc.Server) {
	pb.RegisterPeerServer(server, p)
	pb.RegisterInspectionServer(server, p)
	pb.RegisterConversionServer(server, p)
	pb.RegisterLinksServer(server, linksServer{})
}

// FetchState streams this worker's training state to a rank that needs to catch up.
func (p *peerServer) FetchState(r *pb.FetchStateRequest, stream pb.Peer_FetchStateServer) error {
	ctx, cancel := context.WithTimeout(stream.Context(), p.timeout)
	defer cancel()
	if err := p.exports.serve(ctx, exportOf(r), stream.Send); err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return nil
}

// requireMachine refuses a caller without a machine certificate, which every coordinator has. It guards the RPCs in
// which the caller chooses a job, and so the files that this worker reads. Only coordinators make those calls.
func requireMachine(ctx context.Context) error {
	if callerRole(ctx) != secure.Machine {
		return status.Error(codes.PermissionDenied, "a worker that joined with a join token is not allowed to read the models of "+
			"another worker; that needs a machine certificate")
	}
	return nil
}

// FetchModel sends the model file of a finished job.
func (p *peerServer) FetchModel(r *pb.FetchModelRequest, stream pb.Peer_FetchModelServer) error {
	if err := requireMachine(stream.Context()); err != nil {
		return err
	}

	f, size, release, err := p.model(stream.Context(), r)
	defer release()
	if errors.Is(err, fs.ErrNotExist) {
		return status.Errorf(codes.NotFound, "this worker has no model of job %q", r.GetJobId())
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return sendFile(f, size, stream)
}

// Trace returns the timeline of this worker's most recent steps of a job.
func (p *peerServer) Trace(_ context.Context, r *pb.TraceRequest) (*pb.TraceResponse, error) {
	spans := p.times.Spans(r.GetJobId())
	if len(spans) == 0 {
		return nil, status.Error(codes.NotFound, "the worker has no trace of this job. A worker keeps only the trace of the last job "+
			"that it trained, and loses it when it restarts")
	}
	answer := &pb.TraceResponse{ClockStart: timestamppb.New(p.times.Start()), CpuWait: p.cpuWait.inJob()}
	for _, s := range spans {
		answer.Spans = append(answer.Spans, &pb.Span{Phase: s.Phase.String(), Step: s.Step, BeginNanos: int64(s.Begin), Nanos: int64(s.Took), Work: s.Work})
	}
	return answer, nil
}

// Examine applies the model of a finished job to its test data.
func (p *peerServer) Examine(ctx context.Context, r *pb.ExamineRequest) (*pb.ExamineResponse, error) {
	if err := requireMachine(ctx); err != nil {
		return nil, err
	}

	text, err := p.examiner.of(ctx, r)
	if err != nil {
		return nil, status.Errorf(codes.FailedPrecondition, "cannot evaluate the model: %v", err)
	}
	return &pb.ExamineResponse{Examination: text}, nil
}

func sendFile(f io.Reader, total int64, stream pb.Peer_FetchModelServer) error {
	for sent := int64(0); sent == 0 || sent < total; {
		// Each chunk needs its own buffer: gRPC may use a message after Send has returned.
		chunk := make([]byte, min(chunkBytes, total-sent))
		if _, err := io.ReadFull(f, chunk); err != nil {
			return status.Errorf(codes.Internal, "cannot read the model file: %v", err)
		}
		m := &pb.StateChunk{Data: chunk}
		if sent == 0 {
			m.TotalBytes = total
		}
		if err := stream.Send(m); err != nil {
			return err
		}
		sent += int64(len(chunk))
		if total == 0 {
			return nil
		}
	}
	return nil
}

// peers implements the world interface with gRPC connections to other worker processes.
type peers struct {
	*exports
	hub      *allreduce.Hub
	creds    credentials.TransportCredentials
	endpoint *tunnel.Endpoint
	// disk buffers a training state while it is being downloaded.
	disk    *disk.Disk
	timeout func() time.Duration // how long to wait for the next chunk of a state
}

// connect implements [world.connect]. It joins the all-reduce ring that the assignment describes.
func (p *peers) connect(ctx context.Context, a *pb.Assignment, rank int) (ring, func(), error) {
	m := allreduce.Membership{Job: a.JobId, Generation: a.Generation, Rank: rank}
	for _, w := range a.Members {
		m.Members = append(m.Members, allreduce.Member{ID: w.WorkerId, Address: w.Address, Network: w.Origin, Dialer: p.endpoint.Dialer(w)})
	}
	conn, err := p.hub.Join(ctx, m, p.creds)
	if err != nil {
		return nil, nil, err
	}
	r, err := conn.Ring(allreduce.Options{StepTimeout: forever})
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return r, func() { _ = conn.Close() }, nil
}
