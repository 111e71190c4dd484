package coordinator

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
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
	var model blobstore.File
	keepAlive(stream, func() { model, err = l.fetchModel(stream.Context(), j) })
	if errors.Is(err, blobstore.ErrFull) {
		return l.relayModel(j, stream)
	}
	if err != nil {
		return noModel(j, err)
	}
	file, err := s.c.data.store.Read(model)
	if err != nil {
		return s.c.toStatus(err)
	}
	defer file.Close()
	return s.c.toStatus(sendModel(file, model.Size, stream))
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
		sent = sendModel(r, f.Size, stream)
		return nil // no other machine can take over
	}
	for _, from := range l.c.data.sources(nil) {
		f := blobstore.File(j.Model)
		if from.Read(stream.Context(), f, func(r io.Reader) error { return send(f, r) }) == nil {
			return l.c.toStatus(sent)
		}
	}
	if err := l.fromWorkers(stream.Context(), j, send); err != nil {
		return noModel(j, err)
	}
	return l.c.toStatus(sent)
}

func sendModel(r io.Reader, size int64, stream pb.Jobs_DownloadServer) error {
	for sent := int64(0); sent < size; sent += downloadPart {
		m := &pb.DownloadResponse{Data: make([]byte, min(downloadPart, size-sent))} // gRPC may use it after Send
		if sent == 0 {
			m.TotalBytes = size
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
