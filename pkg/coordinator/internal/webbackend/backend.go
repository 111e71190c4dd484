// Package webbackend carries out the actions that visitors request in a coordinator's web UI, such as submitting or
// cancelling a job.
//
// Every coordinator serves the web UI, but only the leader can change anything. A [Backend] therefore calls its own
// coordinator over gRPC on behalf of the visitor, and the RPC is forwarded to the leader like any other client's. The
// Backend converts gRPC statuses to the plain errors that the web UI displays.
package webbackend

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Backend implements the actions that the web UI performs on the cluster. Its methods are plugged into web.Config.
type Backend struct {
	// DialSelf returns the connection to this coordinator.
	DialSelf func() (*grpc.ClientConn, error)
	// Job returns a job from this coordinator's copy of the replicated state.
	Job func(id string) (*cluster.Job, error)
}

// connect returns a connection to this coordinator, and a context that makes RPCs on behalf of the web UI's visitor.
func (b Backend) connect(ctx context.Context) (context.Context, *grpc.ClientConn, error) {
	if who, ok := ctx.Value(auth.VisitorKey{}).(auth.Caller); ok {
		ctx = who.OnBehalf(ctx)
	}
	conn, err := b.DialSelf()
	return ctx, conn, err
}

// jobs is like connect, but returns a client for the Jobs service.
func (b Backend) jobs(ctx context.Context) (context.Context, pb.JobsClient, error) {
	ctx, conn, err := b.connect(ctx)
	return ctx, pb.NewJobsClient(conn), err
}

// withoutStatus converts a gRPC status to a plain error, without the "rpc error: code = …" prefix.
func withoutStatus(err error) error {
	switch s, ok := status.FromError(err); {
	case err == nil || !ok:
		return err
	case s.Code() == codes.Unavailable:
		return &web.Unavailable{Message: s.Message()}
	default:
		return errors.New(s.Message())
	}
}

// Nodes lists the cluster's coordinators and workers. It implements [web.Cluster].
func (b Backend) Nodes(ctx context.Context) (*pb.NodesResponse, error) {
	ctx, jobs, err := b.jobs(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := jobs.Nodes(ctx, &pb.NodesRequest{})
	return nodes, withoutStatus(err)
}

// Submit submits a job for the visitor. If the cluster lacks the job's files, the error explains how to provide them.
// Submit implements [web.Cluster].
func (b Backend) Submit(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	ctx, jobs, err := b.jobs(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := jobs.Submit(ctx, r)
	for _, detail := range status.Convert(err).Details() {
		missing, ok := detail.(*pb.DataMissing)
		switch {
		case !ok:
		case r.Upload != nil:
			return nil, &web.MissingFiles{Message: withoutStatus(err).Error(), Paths: missing.Paths}
		case blobstore.IsID(r.DataRoot):
			return nil, errors.New("the uploaded files of that job are no longer on the cluster, or another user uploaded them: " + ChooseData)
		default:
			return nil, fmt.Errorf("%w\n%s", withoutStatus(err), ChooseData)
		}
	}
	return answer, withoutStatus(err)
}

// ChooseData is the advice that is shown when the cluster does not have a job's files.
const ChooseData = "choose the files on your machine to upload them, or use a named dataset"

// Missing returns those of the given files that still need to be uploaded. It implements [web.Files].
func (b Backend) Missing(ctx context.Context, files []*pb.FilePart) ([]*pb.FilePart, error) {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return nil, err
	}
	missing, err := pb.NewFilesClient(conn).Missing(ctx, &pb.MissingRequest{Files: files})
	return missing.GetFiles(), withoutStatus(err)
}

// Send uploads file chunks, which it gets by calling the given function until that returns io.EOF. It implements
// [web.Files].
func (b Backend) Send(ctx context.Context, next func() (*pb.FileChunk, error)) error {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return err
	}
	stream, err := pb.NewFilesClient(conn).Send(ctx)
	if err != nil {
		return withoutStatus(err)
	}

	for err == nil {
		var chunk *pb.FileChunk
		if chunk, err = next(); err == nil {
			err = stream.Send(chunk)
		}
	}

	_, refusal := stream.CloseAndRecv()
	// io.EOF means that either all chunks were sent or the server closed the stream. In both cases, the server's status
	// is the result.
	if errors.Is(err, io.EOF) {
		return withoutStatus(refusal)
	}
	return withoutStatus(err)
}

// CheckRoom returns an error if an upload would exceed the disk space or a quota. It ignores all other errors, because
// the RPCs that follow report them. CheckRoom implements [web.Uploads].
func (b Backend) CheckRoom(ctx context.Context, r *pb.SubmitRequest) error {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return err
	}
	if _, err := pb.NewUploadsClient(conn).CheckRoom(ctx, r); status.Code(err) == codes.ResourceExhausted {
		return withoutStatus(err)
	}
	return nil
}

// Describe returns the dataset splits that the leader finds in the visitor's upload. It implements [web.Uploads].
func (b Backend) Describe(ctx context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return nil, err
	}
	found, err := pb.NewUploadsClient(conn).Describe(ctx, r)
	if jobcheck.NeedsUpload(err) {
		return nil, &web.MissingFiles{Message: withoutStatus(err).Error()}
	}
	return found, withoutStatus(err)
}

// DataRoot returns the location of a job's data, which is a directory or the id of an upload. It implements
// [web.Config.DataRoot].
func (b Backend) DataRoot(job string) (string, error) {
	j, err := b.Job(job)
	if err != nil || j.Abridged() {
		return "", fmt.Errorf("cannot reuse the data of job %s, because the cluster no longer has a record of its location: %s",
			job, ChooseData)
	}
	return j.DataRoot, nil
}

// Progress returns how far the preparation of one of the visitor's jobs has advanced. It implements
// [web.Config.Progress].
func (b Backend) Progress(ctx context.Context, requestID string) (*pb.SubmissionProgressResponse, error) {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return nil, err
	}
	p, err := pb.NewSubmissionsClient(conn).Progress(ctx, &pb.SubmissionProgressRequest{RequestId: requestID})
	return p, withoutStatus(err)
}

// Pending returns the jobs that are still being uploaded or prepared. It implements [web.Config.Pending].
func (b Backend) Pending(ctx context.Context) []*pb.PendingJob {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return nil
	}
	// Ignore the error: the web UI also requests the list of nodes, and displays any error from that request.
	answer, _ := pb.NewPendingClient(conn).List(ctx, &pb.ListPendingRequest{})
	return answer.GetJobs()
}

// Announce lists a job as uploading while the visitor sends its files. It implements [web.Config.Announce].
func (b Backend) Announce(ctx context.Context, r *pb.AnnounceRequest) error {
	ctx, conn, err := b.connect(ctx)
	if err == nil {
		_, err = pb.NewPendingClient(conn).Announce(ctx, r)
	}
	if code := status.Code(err); code == codes.FailedPrecondition || code == codes.ResourceExhausted {
		return withoutStatus(err)
	}
	return nil // Ignore other errors. They only keep the job from being listed, and the upload can continue.
}

// Withdraw drops one of the visitor's jobs that is not queued yet. It implements [web.Config.Withdraw].
func (b Backend) Withdraw(ctx context.Context, requestID string) (queued string, err error) {
	ctx, conn, err := b.connect(ctx)
	if err != nil {
		return "", err
	}
	answer, err := pb.NewPendingClient(conn).Withdraw(ctx, &pb.WithdrawRequest{RequestId: requestID})
	return answer.GetJobId(), withoutStatus(err)
}

// Deleted reports whether the cluster no longer has a job. It implements [web.Config.Deleted].
func (b Backend) Deleted(ctx context.Context, job string) bool {
	if _, err := b.Job(job); !errors.Is(err, cluster.ErrNotFound) {
		return false
	}

	// A coordinator that has restarted lacks recent jobs until it has caught up with the log, so only the leader can tell.
	ctx, jobs, err := b.jobs(ctx)
	if err == nil {
		_, err = jobs.Get(ctx, &pb.GetRequest{JobId: job})
	}
	return status.Code(err) == codes.NotFound
}

// Steer resumes a job if resume is true, and cancels the job otherwise. It implements [web.Cluster].
func (b Backend) Steer(ctx context.Context, job string, resume bool) error {
	ctx, jobs, err := b.jobs(ctx)
	if err != nil {
		return err
	}
	if resume {
		_, err = jobs.Resume(ctx, &pb.ResumeRequest{JobId: job})
	} else {
		_, err = jobs.Cancel(ctx, &pb.CancelRequest{JobId: job})
	}
	return withoutStatus(err)
}

// Model downloads a job's trained model. It calls the given function once with the model's size in bytes, and writes
// the model to the writer that the function returns. It implements [web.Config.Model].
func (b Backend) Model(ctx context.Context, job string, unfinished bool, begin func(size int64) io.Writer) error {
	ctx, jobs, err := b.jobs(ctx)
	if err != nil {
		return err
	}
	stream, err := jobs.Download(ctx, &pb.DownloadRequest{JobId: job, Unfinished: unfinished})
	if err != nil {
		return withoutStatus(err)
	}
	var to io.Writer
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return withoutStatus(err)
		}
		if len(part.GetData()) == 0 {
			continue
		}
		if to == nil {
			to = begin(part.GetTotalBytes())
		}
		if _, err := to.Write(part.GetData()); err != nil {
			return err // The browser has closed the connection.
		}
	}
}
