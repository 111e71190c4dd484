package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/trainer/unfinished"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Unfinished streams the model of a job's checkpoint to the leader, which relays it to a user.
func (p *peerServer) Unfinished(a *pb.Assignment, stream pb.Conversion_UnfinishedServer) error {
	if err := requireMachine(stream.Context()); err != nil {
		return err
	}

	err := p.withUnfinished(stream.Context(), a, func(m *unfinished.Model) error { return sendUnfinished(m, stream) })
	if err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return nil
}

// withUnfinished converts a job's checkpoint to a model in memory, and passes the model to the callback. It may run
// while the worker trains this job or another one, if there is enough memory for both.
func (w *worker) withUnfinished(ctx context.Context, a *pb.Assignment, use func(*unfinished.Model) error) (err error) {
	defer panics.Catch(&err)
	defer w.disk.TrimSoon()
	defer w.disk.Use(a.JobId)()

	from, err := w.filesOf(ctx, a)
	if err != nil {
		return explainDroppedUpload(err)
	}
	defer func() { err = cmp.Or(err, from.close()) }()
	j, err := w.fit(a, from)
	if err == nil && a.Shards != "" {
		j, err = withRulesOfShards(j, a)
	}
	if err != nil {
		return err
	}

	release, err := w.memory.borrow(j.MinMemory(1) + j.ThreadMemory(1))
	if err != nil {
		return fmt.Errorf("%w; try again when the worker is idle, for example after `lockstep cancel`", err)
	}
	defer release()
	if j, err = j.WithWeights(); err != nil {
		return err
	}
	// Use a single thread, so that a job that this worker is training keeps the other cores.
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return err
	}
	defer engine.Close()

	m, err := unfinished.Load(engine, j, func(decode checkpoint.Decoder) (*checkpoint.State, error) { return w.readCheckpoint(ctx, a, decode) })
	if err != nil {
		return err
	}
	return use(m)
}

// explainDroppedUpload adds the cause and a remedy if the conversion of a checkpoint failed because the cluster no
// longer has the job's files. The coordinators may evict the upload of a job that has ended.
func explainDroppedUpload(err error) error {
	if !errors.Is(err, blobstore.ErrAbsent) {
		return err
	}
	return fmt.Errorf("cannot build the model from its checkpoint, because the cluster no longer has the files that were uploaded with "+
		"the job, such as its pretrained weights (%w). Upload the same files again, for example by submitting the job again, and then "+
		"repeat the download", err)
}

// readCheckpoint reads the checkpoint that an assignment names from this worker's disk, or else from its durable copy.
// It also accepts a newer checkpoint on the disk, because a running job may already have replaced the named one.
func (w *worker) readCheckpoint(ctx context.Context, a *pb.Assignment, decode checkpoint.Decoder) (*checkpoint.State, error) {
	k := a.GetCheckpoint()
	var unread error
	if slices.Contains(k.GetWorkerIds(), w.config.ID) {
		named := checkpoint.Cursor{Epoch: int(k.GetCursor().GetEpoch()), Step: int(k.GetCursor().GetStep())}
		state, err := w.disk.Newest(a.JobId, decode)
		if state != nil && state.Job == digestOf(a) && !state.Cursor.Before(named) {
			return state, nil
		}
		unread = err
	}
	if !k.GetStored() && !k.GetCopied() {
		return nil, cmp.Or(unread, errors.New("the checkpoint is no longer on this worker's disk"))
	}
	return w.disk.Restore(ctx, a.JobId, k, decode)
}

// unfinishedPart is the number of bytes in each message of an unfinished model. It is a multiple of 3, as
// DownloadResponse.data requires.
const unfinishedPart = 63 << 10

// sendUnfinished streams a model. It encodes the model twice, because the first message carries the file's hash, and a
// temporary file would need as much disk space as the model.
func sendUnfinished(m *unfinished.Model, stream pb.Conversion_UnfinishedServer) error {
	var size byteCounter
	sum, err := m.Write(&size)
	if err != nil {
		return err
	}

	r, w := io.Pipe()
	var writing sync.WaitGroup
	defer writing.Wait()
	defer r.Close()
	writing.Go(func() {
		_, err := m.Write(w)
		w.CloseWithError(err)
	})

	message := &pb.DownloadResponse{TotalBytes: int64(size), Sha256: sum, UnfinishedAt: max(m.Step, 1)}
	for left := int64(size); left > 0; left -= unfinishedPart {
		message.Data = make([]byte, min(left, unfinishedPart))
		if _, err := io.ReadFull(r, message.Data); err != nil {
			return err
		}
		if err := stream.Send(message); err != nil {
			return err
		}
		message = &pb.DownloadResponse{} // gRPC may still use the previous message.
	}
	return nil
}

// byteCounter is a writer that only counts its input.
type byteCounter int64

func (c *byteCounter) Write(data []byte) (int, error) {
	*c += byteCounter(len(data))
	return len(data), nil
}
