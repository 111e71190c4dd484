package coordinator

import (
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
	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	downloadPart = 64 << 10 // bytes in a message; clients give up if one takes 30 s
	// downloadKeepalive is the time between the empty messages that keep a download alive while the model is
	// verified or repaired.
	downloadKeepalive = 5 * time.Second
)

// Download sends the model of a job or of the winner of a search, after verifying it and, if necessary,
// repairing it from another copy.
func (s *jobs) Download(r *pb.DownloadRequest, stream pb.Jobs_DownloadServer) error {
	l, err := s.leader()
	if err != nil {
		return err
	}
	j, err := s.c.modelJob(r.JobId)
	if err != nil {
		return s.c.toStatus(err)
	}
	if err := userOf(stream.Context()).checkModel(j); err != nil {
		return err
	}
	if j.Phase != cluster.Succeeded {
		return status.Errorf(codes.FailedPrecondition, "job %s is %s: its model will be available once it has succeeded", j.ID, j.Phase)
	}
	if r.BaseSha256 != "" && userOf(stream.Context()).Role < secure.Admin {
		return status.Error(codes.PermissionDenied, "only administrators may download the files of a base")
	}
	var f blobstore.File
	var content io.ReadCloser
	keepAlive(stream, func() { f, content, err = l.openModel(stream.Context(), j, r) })
	if errors.Is(err, blobstore.ErrFull) && r.BaseSha256 == "" {
		return l.relayModel(j, stream)
	}
	if err != nil {
		return noModel(j, err)
	}
	defer content.Close()
	return s.c.toStatus(sendModel(j, f, content, stream))
}

// openModel returns the file that a download asks for.
func (l *leader) openModel(ctx context.Context, j *cluster.Job, r *pb.DownloadRequest) (blobstore.File, io.ReadCloser, error) {
	f, parts, err := l.fetchModel(ctx, j)
	switch {
	case err != nil:
		return f, nil, err
	case r.BaseSha256 != "":
		i := slices.IndexFunc(parts, func(b cluster.Blob) bool { return b.SHA256 == r.BaseSha256 })
		if i < 1 {
			return f, nil, fmt.Errorf("the coordinators have no file %.12s of its base", r.BaseSha256)
		}
		f = blobstore.File(parts[i])
	case len(parts) > 0 && r.WithoutBase:
		f = blobstore.File(parts[0])
	case len(parts) > 0:
		content, err := l.c.joinModel(j)
		return f, content, err
	}
	content, err := l.c.data.store.Read(f)
	return f, content, err
}

// joinModel returns the self-contained model of a job whose parts are here. Reading a wrong one ends with an error.
func (c *Coordinator) joinModel(j *cluster.Job) (io.ReadCloser, error) {
	file, err := c.data.store.OpenUnverified(blobstore.File(j.ModelParts[0]))
	if err != nil {
		return nil, err
	}
	model, err := delta.Join(file, func(b delta.Base) (*os.File, error) {
		switch {
		case slices.Contains(j.BaseBlobs(), cluster.Blob(b.File)):
			return c.data.store.OpenUnverified(b.File)
		case j.Base.InPlace && c.conf.BaseInPlace:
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

func noModel(j *cluster.Job, err error) error {
	return status.Errorf(codes.FailedPrecondition, "no machine has an intact copy of the model of %s now (%s): start the machines that had it, or submit the job again, which gives the same model",
		j.ID, strings.ReplaceAll(err.Error(), "\n", "; "))
}

// keepAlive sends empty messages while work runs.
func keepAlive(stream pb.Jobs_DownloadServer, work func()) {
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	sending.Go(func() {
		for ctxtime.Sleep(ctx, downloadKeepalive) == nil {
			_ = stream.Send(&pb.DownloadResponse{}) // a broken stream ends ctx
		}
	})
	work()
}

// relayModel sends the model from another machine, because this one has no room for it.
func (l *leader) relayModel(j *cluster.Job, stream pb.Jobs_DownloadServer) error {
	var sent error
	send := func(f blobstore.File, r io.Reader) error {
		sent = sendModel(j, f, r, stream)
		return nil // no other machine can take over
	}
	for _, from := range l.c.data.sources(nil) {
		f := blobstore.File(j.Model)
		if from.Read(stream.Context(), f, func(r io.Reader) error { return send(f, r) }) == nil {
			return l.c.toStatus(sent)
		}
	}
	if err := l.fromWorkers(stream.Context(), j, nil, send); err != nil {
		return noModel(j, err)
	}
	return l.c.toStatus(sent)
}

// sendModel sends the model of a job, or a part of it.
func sendModel(j *cluster.Job, f blobstore.File, r io.Reader, stream pb.Jobs_DownloadServer) error {
	for sent := int64(0); sent < f.Size; sent += downloadPart {
		m := &pb.DownloadResponse{Data: make([]byte, min(downloadPart, f.Size-sent))} // gRPC may use it after Send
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
