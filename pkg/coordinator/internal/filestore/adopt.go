package filestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Models that the coordinators lack come from the disks of workers, or through a worker from S3.

// fetchTimeout bounds the wait for each chunk of a model from a worker, besides its time on a slow link.
const fetchTimeout = 10 * time.Second

// Adopt makes the models of succeeded jobs durable that are not, until ctx ends.
func (s Models) Adopt(ctx context.Context) {
	retries := map[string]backoffState{}
	var arrived time.Time
	for ctxtime.Sleep(ctx, copyEvery) == nil {
		if last := s.Workers.LastArrival(); last != arrived { // the new worker may have some
			arrived, retries = last, map[string]backoffState{}
		}
		for _, j := range s.recentJobs() {
			if !j.LacksModel() || !retries[j.ID].due() || ctx.Err() != nil {
				continue
			}
			model, parts, err := s.fetchModel(ctx, j)
			if now, gone := s.job(j.ID); gone != nil || !now.LacksModel() { // a restore was faster
				continue
			}
			if err == nil {
				err = s.commitBlob(ctx, stored(j, model, parts))
			}
			retries[j.ID] = retries[j.ID].failed()
			if err == nil {
				s.log.Info("model adopted", zap.String("job", j.ID))
			}
		}
	}
}

// Find reports whether a machine has the model of a succeeded job, and fetches it if there is room.
func (s Models) Find(ctx context.Context, j *cluster.Job) bool {
	_, _, err := s.fetchModel(ctx, j)
	return err == nil || errors.Is(err, blobstore.ErrFull) // Download then relays it
}

// fetchModel makes sure that this node has an intact copy of the model of a succeeded job, or else of the parts that it returns.
func (s Models) fetchModel(ctx context.Context, j *cluster.Job) (blobstore.File, []cluster.Blob, error) {
	if model := blobstore.File(j.Model); model.SHA256 != "" {
		if err := s.outputs.fetch(ctx, j.ID, model, blobstore.FilesOf(toParts(j.ModelParts))...); !errors.Is(err, blobstore.ErrAbsent) {
			return model, j.ModelParts, err
		}
	}
	return s.adoptModel(ctx, j)
}

// adoptModel is fetchModel from the workers, and through them from S3.
func (s Models) adoptModel(ctx context.Context, j *cluster.Job) (model blobstore.File, parts []cluster.Blob, err error) {
	if len(j.ModelParts) > 0 && s.adoptParts(ctx, j) == nil {
		return blobstore.File(j.Model), j.ModelParts, nil
	}
	err = s.fromWorkers(ctx, j, nil, func(f blobstore.File, r io.Reader) error {
		model = f
		return s.Blobs.Put(ctx, f, r)
	})
	return model, nil, err
}

// adoptParts takes the parts of a model that this node lacks from workers.
func (s Models) adoptParts(ctx context.Context, j *cluster.Job) error {
	store := s.Blobs
	for _, part := range store.Missing(blobstore.FilesOf(toParts(j.ModelParts))) {
		if err := s.fromWorkers(ctx, j, part.Part(), func(f blobstore.File, r io.Reader) error { return store.Put(ctx, f, r) }); err != nil {
			return err
		}
	}
	return nil
}

// fromWorkers calls use with one copy of a job's model, or of a part of it, after the other, until it returns nil.
// Reading a damaged copy ends with an error.
func (s Models) fromWorkers(ctx context.Context, j *cluster.Job, part *pb.FilePart, use func(blobstore.File, io.Reader) error) error {
	holders, err := s.Workers.Holders(ctx, j)
	if err != nil {
		return err
	}
	var errs []error
	for i, m := range slices.Concat(holders, s.Workers.Sample(1, j.Labels)) {
		err, inS3 := errors.New("not alive"), i >= len(holders)
		if m.Address != "" {
			err = s.readModel(ctx, m.Worker, m.Address, j, &pb.FetchModelRequest{JobId: j.Key, Copy: inS3, Part: part}, use)
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, blobstore.ErrDiffers):
			errs = append(errs, fmt.Errorf("worker %s: its copy is damaged", m.Worker))
		case !inS3 || status.Code(err) != codes.NotFound:
			errs = append(errs, fmt.Errorf("worker %s: %w", m.Worker, err))
		}
	}
	return cmp.Or(errors.Join(errs...), blobstore.ErrAbsent)
}

func (s Models) readModel(ctx context.Context, worker, address string, j *cluster.Job, r *pb.FetchModelRequest, use func(blobstore.File, io.Reader) error) error {
	conn, err := s.conf.DialWorker(worker, address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(fetchTimeout+slowlink.Time(slowlink.MaxChunk)+4*blobstore.ReadTime(j.Model.Size), cancel) // the worker first copies it from S3
	defer late.Stop()
	from, err := pb.NewPeerClient(conn).FetchModel(ctx, r)
	if err != nil {
		return err
	}
	first, err := from.Recv()
	late.Stop()
	if err != nil {
		return err
	}
	rest := blobstore.Receive(func() ([]byte, error) {
		late.Reset(fetchTimeout + slowlink.Time(slowlink.MaxChunk))
		defer late.Stop()
		chunk, err := from.Recv()
		return chunk.GetData(), err
	})
	f := blobstore.File{SHA256: j.WeightsSHA, Size: first.TotalBytes}
	if r.Part != nil {
		f = blobstore.FileOf(r.Part)
	}
	if f.Size <= 0 {
		return blobstore.ErrDiffers
	}
	return use(f, f.Verify(io.MultiReader(bytes.NewReader(first.Data), rest)))
}
