package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// idleTimeout is how long a download waits for the next message before it retries.
const idleTimeout = 30 * time.Second

// Download writes the model of a succeeded job, or of the best trial of a search, to w and verifies its hash. An
// interrupted transfer resumes at another coordinator. After an error, discard whatever was written to w.
func (c *Client) Download(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id}, w)
}

// DownloadWithoutBase is like [Client.Download], but writes a smaller file that omits the frozen weights of the base
// model, and instead refers to the base model's files by their SHA-256. If the model is not stored with a separate
// base, it writes the self-contained file.
func (c *Client) DownloadWithoutBase(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, WithoutBase: true}, w)
}

// DownloadBase downloads one file of the base model that a job's model builds on. The argument sum is the file's
// SHA-256 in hex. It requires the admin role, and otherwise behaves like [Client.Download].
func (c *Client) DownloadBase(ctx context.Context, id, sum string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, BaseSha256: sum}, w)
}

// DownloadOptimizer is like [Client.Download], but writes the optimizer's final state as a safetensors file. It works
// only for jobs whose OptimizerSha256 is set.
func (c *Client) DownloadOptimizer(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, Optimizer: true}, w)
}

// DownloadUnfinished writes the model of the last checkpoint of a running, cancelled or failed job, and returns the
// number of steps that the job had completed. A worker converts the checkpoint, so one must be alive. If the job has
// succeeded, DownloadUnfinished writes its final model and returns 0. After an error, discard whatever was written to w.
func (c *Client) DownloadUnfinished(ctx context.Context, id string, w io.Writer) (step int64, err error) {
	d := &download{request: &pb.DownloadRequest{JobId: id, Unfinished: true}}
	err = c.receive(ctx, d, w)
	return d.unfinishedAt, err
}

func (c *Client) download(ctx context.Context, r *pb.DownloadRequest, w io.Writer) error {
	return c.receive(ctx, &download{request: r}, w)
}

// receive carries out a download, and verifies the file's hash.
func (c *Client) receive(ctx context.Context, d *download, w io.Writer) error {
	r := d.request
	h, id := sha256.New(), r.JobId
	r.JobId, d.to = c.known.of(id), io.MultiWriter(w, h)
	err := c.follow(ctx, id, d.attempt)
	want := cmp.Or(r.BaseSha256, d.sha256)
	if err == nil && want == "" {
		want, err = c.modelHash(ctx, id)
	}
	if got := hex.EncodeToString(h.Sum(nil)); err == nil && got != want {
		return fmt.Errorf("the model of %s arrived damaged, with sha256 %s instead of %s: download it again", id, got, want)
	}
	return err
}

// modelHash returns the hex SHA-256 of a job's model. If id refers to a search, it returns the hash of the best trial's
// model.
func (c *Client) modelHash(ctx context.Context, id string) (hash string, err error) {
	err = c.follow(ctx, id, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		job, err := pb.NewJobsClient(conn).Get(ctx, &pb.GetRequest{JobId: c.known.of(id)})
		hash = job.GetJob().GetWeightsSha256()
		if err == nil || unavailable(err) {
			return false, err
		}

		// There is no such job, so the ID may belong to a search.
		search, searchErr := pb.NewSearchesClient(conn).Get(ctx, &pb.GetSearchRequest{SearchId: c.known.of(id)})
		if search.GetSearch().GetEndedAt() != nil { // The best trial is final only once the search has ended.
			hash = search.Search.GetBest().GetWeightsSha256()
		}
		if searchErr == nil || unavailable(searchErr) {
			return false, searchErr
		}
		return false, err
	})
	if err == nil && hash == "" {
		err = &Error{Code: codes.FailedPrecondition, Message: fmt.Sprintf(
			"the cluster's state was reset to a time before %s finished, for example by a restore: download the model once the job has succeeded again", id)}
	}
	return hash, err
}

// download holds the state of a model download across retries.
type download struct {
	request *pb.DownloadRequest
	// sha256 is the file's hash, as announced by the coordinator. The coordinator announces none for a complete model,
	// whose hash is recorded in the job.
	sha256  string
	to      io.Writer
	written int64
	// unfinishedAt is the step of an unfinished model, or 0 for any other file.
	unfinishedAt int64
}

// attempt makes one attempt to download the file. The stream always starts at the beginning, so attempt skips the bytes
// that earlier attempts have already written.
func (d *download) attempt(ctx context.Context, conn *grpc.ClientConn) (worked bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(idleTimeout, func() { cancel(status.Errorf(codes.Unavailable, "received nothing for %s", idleTimeout)) })
	defer idle.Stop()
	stream, err := pb.NewJobsClient(conn).Download(ctx, d.request)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), err)
	}
	var got, total int64
	_, err = each(stream, func(m *pb.DownloadResponse) error {
		idle.Stop()
		defer idle.Reset(idleTimeout)
		if m.TotalBytes > 0 && d.written > 0 && m.UnfinishedAt != d.unfinishedAt {
			return errors.New("the download was interrupted, and the job's last checkpoint has changed since: download it again")
		}
		d.sha256, d.unfinishedAt = cmp.Or(m.Sha256, d.sha256), cmp.Or(m.UnfinishedAt, d.unfinishedAt)
		n, err := d.to.Write(m.Data[min(d.written-got, int64(len(m.Data))):])
		got, total, worked = got+int64(len(m.Data)), max(total, m.TotalBytes), worked || n > 0
		d.written += int64(n)
		return err
	})
	if err != nil {
		return worked, cmp.Or(context.Cause(ctx), err)
	}
	if got != total {
		return true, callerError{fmt.Errorf("the download ended after only %d of %d bytes", got, total)}
	}
	return worked, nil
}

// RestoreModel uploads the model of a succeeded job to a cluster that lacks it, for example after Restore. The function
// open may be called several times, and must return a new reader of the model file each time. The model is stored
// durably when RestoreModel returns.
func (c *Client) RestoreModel(ctx context.Context, id string, open func() (io.ReadCloser, error)) error {
	f, err := blobstore.Content(open).Describe()
	if err != nil {
		return err
	}
	return c.RestoreParts(ctx, id, &pb.CommitRequest{File: f.Part()}, func(string) (io.ReadCloser, error) { return open() })
}

// RestoreParts is like [Client.RestoreModel], but for a model whose files and hashes are already known, for example
// from a backup. The function open returns the file with the given hex SHA-256. It is not called for files that the
// cluster already has.
func (c *Client) RestoreParts(ctx context.Context, id string, model *pb.CommitRequest, open func(sum string) (io.ReadCloser, error)) error {
	files := blobstore.FilesOf(model.Parts)
	if len(files) == 0 {
		files = append(files, blobstore.FileOf(model.File))
	}
	for _, f := range files {
		if err := c.send(ctx, blobstore.Output(f, func() (io.ReadCloser, error) { return open(f.SHA256) }), nil, c.patience); err != nil {
			return err
		}
	}
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewStorageClient(conn).Commit(ctx, &pb.CommitRequest{JobId: id, File: model.File, Parts: model.Parts, Optimizer: model.Optimizer})
		return false, err
	})
}
