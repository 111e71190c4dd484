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
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/perf/slowlink"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// If no coordinator has the model of a succeeded job, the leader "adopts" the model. It copies the model from a
// worker's disk, or has a worker fetch it from S3.

// fetchTimeout is how long to wait for each chunk of a model from a worker, in addition to the chunk's transfer time on
// a slow link.
const fetchTimeout = 10 * time.Second

// Adopt periodically looks for succeeded jobs whose model the coordinators lack. It fetches these models, if necessary
// from workers, and replicates them. It returns when ctx ends.
func (s Models) Adopt(ctx context.Context) {
	retries := map[string]backoffState{}
	var arrived time.Time
	for ctxtime.Sleep(ctx, copyEvery) == nil {
		// A worker has connected, and may have a missing model. Reset all backoffs.
		if last := s.Workers.LastArrival(); last != arrived {
			arrived, retries = last, map[string]backoffState{}
		}
		for _, j := range s.recentJobs() {
			if !j.LacksModel() || !retries[j.ID].due() || ctx.Err() != nil {
				continue
			}
			model, parts, err := s.fetchModel(ctx, j)
			// Skip the job if it was deleted during the fetch, or if a restore from a backup has supplied its model.
			if now, gone := s.job(j.ID); gone != nil || !now.LacksModel() {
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

// Find reports whether any machine has the model of a succeeded job. It also copies the model to this node if there is
// enough disk space.
func (s Models) Find(ctx context.Context, j *cluster.Job) bool {
	_, _, err := s.fetchModel(ctx, j)
	// If the model does not fit here, Download can still relay it from the other machine.
	return err == nil || errors.Is(err, blobstore.ErrFull)
}

// fetchModel makes sure that this node has an intact copy of a succeeded job's model. If the model is stored in parts
// (a delta and its base files), it fetches and returns the parts instead.
func (s Models) fetchModel(ctx context.Context, j *cluster.Job) (blobstore.File, []cluster.Blob, error) {
	if model := blobstore.File(j.Model); model.SHA256 != "" {
		if err := s.outputs.fetch(ctx, j.ID, model, blobstore.FilesOf(toParts(j.ModelParts))...); !errors.Is(err, blobstore.ErrAbsent) {
			return model, j.ModelParts, err
		}
	}
	return s.adoptModel(ctx, j)
}

// adoptModel copies the model of a succeeded job to this node from the workers, which may in turn get it from S3. Its
// results are those of fetchModel.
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

// adoptParts copies the parts of a job's model that this node lacks from the workers.
func (s Models) adoptParts(ctx context.Context, j *cluster.Job) error {
	store := s.Blobs
	for _, part := range store.Missing(blobstore.FilesOf(toParts(j.ModelParts))) {
		if err := s.fromWorkers(ctx, j, part.Part(), func(f blobstore.File, r io.Reader) error { return store.Put(ctx, f, r) }); err != nil {
			return err
		}
	}
	return nil
}

// fromWorkers reads a job's model, or the given part of it, from one worker after another. It passes each copy to the
// callback, and stops as soon as the callback returns nil. If a copy is damaged, its reader returns an error at the
// end.
func (s Models) fromWorkers(ctx context.Context, j *cluster.Job, part *pb.FilePart, use func(blobstore.File, io.Reader) error) error {
	holders, err := s.Workers.Holders(ctx, j)
	if err != nil {
		return err
	}
	var errs []error
	// Try the workers that may have the file. As a last resort, ask an arbitrary worker to fetch it from S3.
	for i, m := range slices.Concat(holders, s.Workers.Sample(1, j.Labels)) {
		err, inS3 := errors.New("it is offline"), i >= len(holders)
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
	// Allow extra time for the first chunk, because the worker may have to copy the model from S3 first.
	late := time.AfterFunc(fetchTimeout+slowlink.Time(slowlink.MaxChunk)+4*blobstore.ReadTime(j.Model.Size), cancel)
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
