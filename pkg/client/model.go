package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// idleTimeout bounds the wait for the next part of a model.
const idleTimeout = 30 * time.Second

// Download writes the model of a succeeded job, or of the winner of a search, to w and verifies its hash.
// A transfer that breaks off continues at another coordinator. After an error, discard what w has.
func (c *Client) Download(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id}, w)
}

// DownloadWithoutBase is Download for a small file that lacks the frozen weights, and names the files that have them
// by their SHA-256. If the model has no such base, it writes the self-contained file.
func (c *Client) DownloadWithoutBase(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, WithoutBase: true}, w)
}

// DownloadBase is Download for the file of a model's base that has this hex SHA-256. It is for administrators.
func (c *Client) DownloadBase(ctx context.Context, id, sum string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, BaseSha256: sum}, w)
}

// DownloadOptimizer is Download for the optimizer's last state, as safetensors, of a job that has an OptimizerSha256.
func (c *Client) DownloadOptimizer(ctx context.Context, id string, w io.Writer) error {
	return c.download(ctx, &pb.DownloadRequest{JobId: id, Optimizer: true}, w)
}

func (c *Client) download(ctx context.Context, r *pb.DownloadRequest, w io.Writer) error {
	h, id := sha256.New(), r.JobId
	r.JobId = c.known.of(id)
	d := &download{request: r, to: io.MultiWriter(w, h)}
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

// modelHash returns the hex SHA-256 of the model of a job, or of the winner of a search.
func (c *Client) modelHash(ctx context.Context, id string) (hash string, err error) {
	err = c.follow(ctx, id, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		job, err := pb.NewJobsClient(conn).Get(ctx, &pb.GetRequest{JobId: c.known.of(id)})
		hash = job.GetJob().GetWeightsSha256()
		if err == nil || unavailable(err) {
			return false, err
		}

		search, searchErr := pb.NewSearchesClient(conn).Get(ctx, &pb.GetSearchRequest{SearchId: c.known.of(id)})
		if search.GetSearch().GetEndedAt() != nil { // until then another trial may win
			hash = search.Search.GetBest().GetWeightsSha256()
		}
		if searchErr == nil || unavailable(searchErr) {
			return false, searchErr
		}
		return false, err
	})
	if err == nil && hash == "" {
		err = &Error{Code: codes.FailedPrecondition, Message: fmt.Sprintf(
			"the cluster went back to before the end of %s, as in a restore: download its model once it has succeeded again", id)}
	}
	return hash, err
}

// download is a model on its way.
type download struct {
	request *pb.DownloadRequest
	sha256  string // of a file that is not the self-contained model
	to      io.Writer
	written int64
}

// attempt receives the model, and writes what earlier attempts have not.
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
		d.sha256 = cmp.Or(m.Sha256, d.sha256)
		n, err := d.to.Write(m.Data[min(d.written-got, int64(len(m.Data))):])
		got, total, worked = got+int64(len(m.Data)), max(total, m.TotalBytes), worked || n > 0
		d.written += int64(n)
		return err
	})
	if err != nil {
		return worked, cmp.Or(context.Cause(ctx), err)
	}
	if got != total {
		return true, callerError{fmt.Errorf("download ended after %d of %d bytes", got, total)}
	}
	return worked, nil
}

// RestoreModel gives the cluster the model of a succeeded job, as after Restore. open returns the
// model file, anew for each call. The model is durable when RestoreModel returns.
func (c *Client) RestoreModel(ctx context.Context, id string, open func() (io.ReadCloser, error)) error {
	f, err := blobstore.Content(open).Describe()
	if err != nil {
		return err
	}
	return c.RestoreParts(ctx, id, &pb.CommitRequest{File: f.Part()}, func(string) (io.ReadCloser, error) { return open() })
}

// RestoreParts is RestoreModel for the files of a model whose hashes are known, as those of a backup are.
// open returns the file with a hex SHA-256. It is not called for those that the cluster has.
func (c *Client) RestoreParts(ctx context.Context, id string, model *pb.CommitRequest, open func(sum string) (io.ReadCloser, error)) error {
	files := blobstore.FilesOf(model.Parts)
	if len(files) == 0 {
		files = append(files, blobstore.FileOf(model.File))
	}
	for _, f := range files {
		if err := c.send(ctx, blobstore.Output(f, func() (io.ReadCloser, error) { return open(f.SHA256) }), nil); err != nil {
			return err
		}
	}
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewStorageClient(conn).Commit(ctx, &pb.CommitRequest{JobId: id, File: model.File, Parts: model.Parts, Optimizer: model.Optimizer})
		return false, err
	})
}
