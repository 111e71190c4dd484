package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/tracking/web"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// newWebUI returns the server of the web UI, which shows the runs that this node has recorded,
// and of the metrics.
func newWebUI(c *Coordinator) *http.Server {
	server := web.Server(web.Handler(web.Config{Runs: c.recorder.Store, Index: c.recorder.Index, Hosts: secure.HostNames(c.conf.Advertise, c.conf.HTTPHosts...), Access: c.access, Metrics: c.scrape,
		Cluster: webBackend{c}, Model: webBackend{c}.model, Users: c.users, Data: c.files.DataVersions, Visible: visibleOnPage,
		Files: webBackend{c}, Uploads: webBackend{c}, DataRoot: webBackend{c}.dataRoot, Progress: webBackend{c}.progress, Pending: webBackend{c}.pending, Announce: webBackend{c}.announce, Withdraw: webBackend{c}.withdraw}))
	server.Handler = gate{c.identity, c.raft}.page(server.Handler)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		switch {
		case !c.conf.Security.Enabled():
			return ctx
		case !mux.Certified(conn):
			return context.WithValue(ctx, callerKey{}, auth.Caller{Role: secure.Machine, Name: identity.PageUser})
		}
		ctx = context.WithValue(ctx, certificateKey{}, secure.CertificateOf(mux.Unwrap(conn)))
		return web.Trusted(context.WithValue(ctx, callerKey{}, auth.OfConn(conn)))
	}
	return server
}

// visibleOnPage returns what the visitor of the web UI may see of an examination.
func visibleOnPage(ctx context.Context, owner string, examination []byte) []byte {
	if who, known := ctx.Value(callerKey{}).(auth.Caller); known {
		return who.Visible(owner, examination)
	}
	return examination // plain mode
}

// webAccess says who may use the web UI. Without TLS that is everybody who reaches it, unless there
// is a token; then only programs on this machine need none.
func webAccess(conf Config) (*web.Access, error) {
	if conf.PageToken == "" && !conf.Security.Enabled() {
		return nil, nil
	}
	access := &web.Access{Loopback: !conf.Security.Enabled()}
	if conf.PageToken == "" {
		return access, nil
	}
	var err error
	if access.File, err = filepath.Abs(conf.PageToken); err == nil {
		access.Token, err = web.ReadToken(conf.PageToken)
	}
	if err != nil {
		return nil, fmt.Errorf("--page-token: %w", err)
	}
	return access, nil
}

// webBackend passes what users ask on the web UI to the Jobs service, like any client: so it reaches
// the leader.
type webBackend struct{ c *Coordinator }

// connect returns a connection to this node, and the context in which to call it for the visitor of the web UI.
func (a webBackend) connect(ctx context.Context) (context.Context, *grpc.ClientConn, error) {
	if who, ok := ctx.Value(callerKey{}).(auth.Caller); ok {
		ctx = who.OnBehalf(ctx)
	}
	conn, err := a.c.conns.get(a.c.conf.Advertise)
	return ctx, conn, err
}

// jobs is connect for the Jobs service.
func (a webBackend) jobs(ctx context.Context) (context.Context, pb.JobsClient, error) {
	ctx, conn, err := a.connect(ctx)
	return ctx, pb.NewJobsClient(conn), err
}

// plain removes what gRPC puts before the message.
func plain(err error) error {
	if s, ok := status.FromError(err); ok && err != nil {
		return errors.New(s.Message())
	}
	return err
}

// Nodes implements web.Cluster.
func (a webBackend) Nodes(ctx context.Context) (*pb.NodesResponse, error) {
	ctx, jobs, err := a.jobs(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := jobs.Nodes(ctx, &pb.NodesRequest{})
	return nodes, plain(err)
}

// Submit implements web.Cluster.
func (a webBackend) Submit(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	ctx, jobs, err := a.jobs(ctx)
	if err != nil {
		return nil, err
	}
	answer, err := jobs.Submit(ctx, r)
	for _, detail := range status.Convert(err).Details() {
		missing, ok := detail.(*pb.DataMissing)
		switch {
		case !ok:
		case r.Upload != nil:
			return nil, &web.MissingFiles{Message: plain(err).Error(), Paths: missing.Paths}
		case blobstore.IsID(r.DataRoot):
			return nil, errors.New("the uploaded files of that job are no longer on the cluster, or another user sent them: " + chooseData)
		default:
			return nil, fmt.Errorf("%w\n%s", plain(err), chooseData)
		}
	}
	return answer, plain(err)
}

// chooseData is the remedy for a job whose files the cluster lacks.
const chooseData = "choose the files on your machine to upload them, or use a named dataset"

// Missing implements web.Files.
func (a webBackend) Missing(ctx context.Context, files []*pb.FilePart) ([]*pb.FilePart, error) {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	missing, err := pb.NewFilesClient(conn).Missing(ctx, &pb.MissingRequest{Files: files})
	return missing.GetFiles(), plain(err)
}

// Send implements web.Files.
func (a webBackend) Send(ctx context.Context, next func() (*pb.FileChunk, error)) error {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	stream, err := pb.NewFilesClient(conn).Send(ctx)
	if err != nil {
		return plain(err)
	}

	for err == nil {
		var chunk *pb.FileChunk
		if chunk, err = next(); err == nil {
			err = stream.Send(chunk)
		}
	}

	_, refusal := stream.CloseAndRecv()
	if errors.Is(err, io.EOF) { // the last chunk is sent, or the store has ended the stream
		return plain(refusal)
	}
	return plain(err)
}

// CheckRoom implements web.Uploads. It leaves other objections than a lack of room to the calls that follow.
func (a webBackend) CheckRoom(ctx context.Context, r *pb.SubmitRequest) error {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	if _, err := pb.NewUploadsClient(conn).CheckRoom(ctx, r); status.Code(err) == codes.ResourceExhausted {
		return plain(err)
	}
	return nil
}

// Describe implements web.Uploads.
func (a webBackend) Describe(ctx context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	found, err := pb.NewUploadsClient(conn).Describe(ctx, r)
	if status.Code(err) == codes.Unimplemented {
		return nil, errors.New("the leader runs an earlier release, which cannot describe uploads: write a job file, or use `lockstep submit`")
	}
	for _, detail := range status.Convert(err).Details() {
		if _, missing := detail.(*pb.DataMissing); missing {
			return nil, &web.MissingFiles{Message: plain(err).Error()}
		}
	}
	return found, plain(err)
}

// dataRoot implements web.Config.DataRoot.
func (a webBackend) dataRoot(job string) (string, error) {
	j, err := a.c.fsm.Job(job)
	if err != nil || j.Abridged() {
		return "", fmt.Errorf("the cluster no longer knows where the data of job %s are: %s", job, chooseData)
	}
	return j.DataRoot, nil
}

// progress implements web.Config.Progress.
func (a webBackend) progress(ctx context.Context, requestID string) (*pb.SubmissionProgressResponse, error) {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	p, err := pb.NewSubmissionsClient(conn).Progress(ctx, &pb.SubmissionProgressRequest{RequestId: requestID})
	return p, plain(err)
}

// pending implements web.Config.Pending.
func (a webBackend) pending(ctx context.Context) []*pb.PendingJob {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return nil
	}
	answer, _ := pb.NewPendingClient(conn).List(ctx, &pb.ListPendingRequest{}) // the page shows what the list of nodes reports
	return answer.GetJobs()
}

// announce implements web.Config.Announce.
func (a webBackend) announce(ctx context.Context, r *pb.AnnounceRequest) error {
	ctx, conn, err := a.connect(ctx)
	if err == nil {
		_, err = pb.NewPendingClient(conn).Announce(ctx, r)
	}
	if code := status.Code(err); code == codes.FailedPrecondition || code == codes.ResourceExhausted {
		return plain(err)
	}
	return nil // only the listing suffers
}

// withdraw implements web.Config.Withdraw.
func (a webBackend) withdraw(ctx context.Context, requestID string) error {
	ctx, conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	_, err = pb.NewPendingClient(conn).Withdraw(ctx, &pb.WithdrawRequest{RequestId: requestID})
	return plain(err)
}

// Steer implements web.Cluster.
func (a webBackend) Steer(ctx context.Context, job string, resume bool) error {
	ctx, jobs, err := a.jobs(ctx)
	if err != nil {
		return err
	}
	if resume {
		_, err = jobs.Resume(ctx, &pb.ResumeRequest{JobId: job})
	} else {
		_, err = jobs.Cancel(ctx, &pb.CancelRequest{JobId: job})
	}
	return plain(err)
}

// model sends the model of a job, as web.Config wants it.
func (a webBackend) model(ctx context.Context, job string, begin func(size int64) io.Writer) error {
	ctx, jobs, err := a.jobs(ctx)
	if err != nil {
		return err
	}
	stream, err := jobs.Download(ctx, &pb.DownloadRequest{JobId: job})
	if err != nil {
		return plain(err)
	}
	var to io.Writer
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return plain(err)
		}
		if len(part.GetData()) == 0 {
			continue
		}
		if to == nil {
			to = begin(part.GetTotalBytes())
		}
		if _, err := to.Write(part.GetData()); err != nil {
			return err // the browser has gone
		}
	}
}
