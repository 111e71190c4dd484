package filestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// downloadPart is the number of bytes in each message of a download. It is small because clients give up if a
	// message takes 30 s. It is a multiple of 3, so that its base64 encoding has no padding.
	downloadPart = 63 << 10
	// downloadKeepalive is the interval between the empty messages that keep a download from timing out while the model
	// is being verified or repaired.
	downloadKeepalive = 5 * time.Second
	// relayTimeout is how long the leader waits for the next message of a download that it relays from another
	// coordinator. It is shorter than the clients' timeout.
	relayTimeout = 4 * downloadKeepalive
)

// Models serves the models of succeeded jobs. It runs on the leader, and can also fetch a model from the workers.
type Models struct {
	*Store
	Workers Workers
}

// Download sends the model of a job, after verifying it and, if necessary, repairing it from another copy.
func (s Models) Download(j *cluster.Job, r *pb.DownloadRequest, stream pb.Jobs_DownloadServer) (err error) {
	var f blobstore.File
	var content io.ReadCloser
	KeepAlive(stream, func() { f, content, err = s.openModel(stream.Context(), j, r) })
	if errors.Is(err, blobstore.ErrFull) {
		return s.conf.Status(s.relayModel(j, r, stream))
	}
	if err != nil && r.Optimizer {
		return noOptimizer(j, err)
	}
	if err != nil {
		return s.noModel(j, err)
	}
	defer content.Close()
	return s.conf.Status(sendModel(j, f, content, stream))
}

// storedModels implements the gRPC service StoredModels, through which the leader downloads a model from another
// coordinator.
type storedModels struct {
	pb.UnimplementedStoredModelsServer
	*Store
}

// Download sends a model from this node's store to the leader, which relays it to a user. The leader has already
// checked the user's permissions.
func (s *storedModels) Download(r *pb.DownloadRequest, stream pb.StoredModels_DownloadServer) error {
	j, err := s.job(r.JobId)
	if err != nil {
		return s.conf.Status(err)
	}
	var f blobstore.File
	var content io.ReadCloser
	KeepAlive(stream, func() { f, content, err = s.openStored(stream.Context(), j, r) })
	if err != nil {
		return s.conf.Status(err)
	}
	defer content.Close()
	return s.conf.Status(sendModel(j, f, content, stream))
}

// openModel opens the model file that a download requests. It tries the coordinators' copies first, and falls back to
// the workers if no coordinator has the model.
func (s Models) openModel(ctx context.Context, j *cluster.Job, r *pb.DownloadRequest) (blobstore.File, io.ReadCloser, error) {
	f, content, err := s.openStored(ctx, j, r)
	if !errors.Is(err, blobstore.ErrAbsent) || r.Optimizer {
		return f, content, err
	}
	model, parts, failed := s.adoptModel(ctx, j)
	if failed == nil && parts == nil && r.BaseSha256 == "" {
		content, err = s.Blobs.Read(model)
		return model, content, err
	}
	// Try again even if adoptModel failed, because it may have fetched the requested part before failing.
	if f, content, err = s.openStored(ctx, j, r); err != nil {
		err = errors.Join(err, failed)
	}
	return f, content, err
}

// openStored opens the file that a download requests: the whole model, its delta, one of its base files, or the
// optimizer's state. It verifies and repairs only the stored files that this download needs.
func (s *Store) openStored(ctx context.Context, j *cluster.Job, r *pb.DownloadRequest) (blobstore.File, io.ReadCloser, error) {
	files, whole := j.ModelBlobs(), false
	switch {
	case r.Optimizer && !j.HasOptimizer():
		files = nil
	case r.Optimizer:
		files = []cluster.Blob{j.Optimizer}
	case r.BaseSha256 != "":
		files = slices.DeleteFunc(slices.Clone(j.BaseBlobs()), func(b cluster.Blob) bool { return b.SHA256 != r.BaseSha256 })
	case r.WithoutBase:
		files = files[:min(len(files), 1)]
	default:
		whole = true
	}
	if len(files) == 0 {
		return blobstore.File{}, nil, blobstore.ErrAbsent
	}
	model, f := blobstore.File(j.Model), blobstore.File(files[0])
	if err := s.outputs.fetch(ctx, j.ID, model, blobstore.FilesOf(toParts(files))...); err != nil {
		return f, nil, err
	}
	if whole && len(j.ModelParts) > 0 {
		content, err := s.joinModel(j)
		return model, content, err
	}
	content, err := s.Blobs.Read(f)
	return f, content, err
}

// joinModel reassembles a complete model from its parts: the base files that its frozen weights came from, and the
// delta, which holds the remaining tensors. The parts must be on this node. If the result does not have the recorded
// hash, the reader returns an error at the end.
func (s *Store) joinModel(j *cluster.Job) (io.ReadCloser, error) {
	file, err := s.Blobs.OpenUnverified(blobstore.File(j.ModelParts[0]))
	if err != nil {
		return nil, err
	}
	model, err := delta.Join(file, func(b delta.Base) (*os.File, error) {
		switch {
		case slices.Contains(j.BaseBlobs(), cluster.Blob(b.File)):
			return s.Blobs.OpenUnverified(b.File)
		case j.Base.InPlace && s.conf.BaseInPlace:
			return b.Open(nil, b.Path)
		}
		return nil, delta.ErrNoBase
	})
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{blobstore.File(j.Model).Verify(model), model}, nil
}

func (s *Store) noModel(j *cluster.Job, err error) error {
	remedy := "start the machines that had it, or submit the job again, which gives the same model"
	if len(j.BaseBlobs()) > 0 && s.Blobs.HasFile(blobstore.File(j.ModelParts[0])) {
		remedy = "only its base model is missing; `lockstep download --without-base` downloads the rest, which works with your own copy of the base model"
	}
	return status.Errorf(codes.FailedPrecondition, "no machine has an intact copy of the model of %s now (%s): %s", j.ID, strings.ReplaceAll(err.Error(), "\n", "; "), remedy)
}

func noOptimizer(j *cluster.Job, err error) error {
	return status.Errorf(codes.FailedPrecondition, "no running coordinator has the optimizer state of %s (%v): start the coordinators that are down, restore a backup with models, or train the job again", j.ID, err)
}

// KeepAlive runs the given function, and meanwhile sends empty messages on the download stream so that the client does
// not time out.
func KeepAlive(stream pb.Jobs_DownloadServer, work func()) {
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	sending.Go(func() {
		for ctxtime.Sleep(ctx, downloadKeepalive) == nil {
			_ = stream.Send(&pb.DownloadResponse{}) // Ignore the error: a broken stream cancels ctx, which ends the loop.
		}
	})
	work()
}

// relayModel streams a model to the client from another coordinator or from a worker. It is used when this node has no
// disk space for a copy of the model.
func (s Models) relayModel(j *cluster.Job, r *pb.DownloadRequest, stream pb.Jobs_DownloadServer) error {
	var errs []error
	for _, from := range s.sources(nil) {
		began, err := relayFrom(from, &pb.DownloadRequest{JobId: j.ID, WithoutBase: r.WithoutBase, BaseSha256: r.BaseSha256, Optimizer: r.Optimizer}, stream)
		if err == nil || began { // Once the client has received data, the download cannot switch to another source.
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %s", from.Address, status.Convert(err).Message()))
	}
	if r.Optimizer {
		return noOptimizer(j, errors.Join(errs...))
	}
	if r.BaseSha256 != "" {
		return s.noModel(j, errors.Join(append(errs, blobstore.ErrFull)...))
	}
	var sent error
	err := s.fromWorkers(stream.Context(), j, nil, func(f blobstore.File, r io.Reader) error {
		sent = sendModel(j, f, r, stream)
		return nil
	})
	if err != nil {
		return s.noModel(j, errors.Join(append(errs, err)...))
	}
	return sent
}

// relayFrom forwards a model download from another coordinator to the client's stream. The first result reports whether
// any data were forwarded.
func relayFrom(from blobstore.Source, r *pb.DownloadRequest, stream pb.Jobs_DownloadServer) (began bool, err error) {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	idle := time.AfterFunc(relayTimeout, func() {
		cancel(status.Errorf(codes.Unavailable, "the machine that has the model sent nothing for %s", relayTimeout))
	})
	defer idle.Stop()
	download, err := pb.NewStoredModelsClient(from.Conn).Download(ctx, r)
	for err == nil {
		var m *pb.DownloadResponse
		idle.Reset(relayTimeout)
		m, err = download.Recv()
		idle.Stop()
		if err == io.EOF {
			return began, nil
		} else if err == nil {
			began, err = began || len(m.Data) > 0, stream.Send(m)
		}
	}
	return began, cmp.Or(context.Cause(ctx), err)
}

// sendModel streams the file f, which is a job's model or a part of it, from r to the client.
func sendModel(j *cluster.Job, f blobstore.File, r io.Reader, stream pb.Jobs_DownloadServer) error {
	for sent := int64(0); sent < f.Size; sent += downloadPart {
		// Allocate a new buffer for each message, because gRPC may still use it after Send returns.
		m := &pb.DownloadResponse{Data: make([]byte, min(downloadPart, f.Size-sent))}
		if sent == 0 {
			m.TotalBytes = f.Size
		}
		if sent == 0 && f.SHA256 != j.WeightsSHA {
			m.Sha256 = f.SHA256
		}
		if _, err := io.ReadFull(r, m.Data); err != nil {
			return err
		}
		if err := stream.Send(m); err != nil {
			return err
		}
	}
	return nil
}
