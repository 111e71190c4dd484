package coordinator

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
	"github.com/lockstep-ml/lockstep/internal/base/slowlink"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Models that the coordinators lack come from the disks of workers, or through a worker from S3.

// fetchTimeout bounds the wait for each chunk of a model from a worker, besides its time on a slow link.
const fetchTimeout = 10 * time.Second

// adoptModels makes the models of succeeded jobs durable that are not, until the leadership ends.
func (l *leader) adoptModels() {
	retries := map[string]backoffState{}
	var arrived time.Time
	for ctxtime.Sleep(l.ctx, copyEvery) == nil {
		l.mu.Lock()
		if l.arrivals.last[0] != arrived { // the new worker may have some
			arrived, retries = l.arrivals.last[0], map[string]backoffState{}
		}
		l.mu.Unlock()
		for _, j := range l.c.fsm.jobs() {
			if !j.LacksModel() || !retries[j.ID].due() || l.ctx.Err() != nil {
				continue
			}
			model, parts, err := l.fetchModel(l.ctx, j)
			if now, gone := l.c.fsm.job(j.ID); gone != nil || !now.LacksModel() { // a restore was faster
				continue
			}
			if err == nil {
				err = l.c.commitBlob(l.ctx, stored(j, model, parts))
			}
			if retries[j.ID] = retries[j.ID].failed(); err == nil {
				l.log.Info("model adopted", zap.String("job", j.ID))
			}
		}
	}
}

// fetchModel makes sure that this node has an intact copy of the model of a succeeded job, or else of the parts that it returns.
func (l *leader) fetchModel(ctx context.Context, j *cluster.Job) (blobstore.File, []cluster.Blob, error) {
	if model := blobstore.File(j.Model); model.SHA256 != "" {
		if err := l.c.outputs.fetch(ctx, j.ID, model, blobstore.FilesOf(toParts(j.ModelParts))...); !errors.Is(err, blobstore.ErrAbsent) {
			return model, j.ModelParts, err
		}
	}
	return l.adoptModel(ctx, j)
}

// adoptModel is fetchModel from the workers, and through them from S3.
func (l *leader) adoptModel(ctx context.Context, j *cluster.Job) (model blobstore.File, parts []cluster.Blob, err error) {
	if len(j.ModelParts) > 0 && l.adoptParts(ctx, j) == nil {
		return blobstore.File(j.Model), j.ModelParts, nil
	}
	err = l.fromWorkers(ctx, j, nil, func(f blobstore.File, r io.Reader) error {
		model = f
		return l.c.data.store.Put(ctx, f, r)
	})
	return model, nil, err
}

// adoptParts takes the parts of a model that this node lacks from workers.
func (l *leader) adoptParts(ctx context.Context, j *cluster.Job) error {
	store := l.c.data.store
	for _, part := range store.Missing(blobstore.FilesOf(toParts(j.ModelParts))) {
		if err := l.fromWorkers(ctx, j, part.Part(), func(f blobstore.File, r io.Reader) error { return store.Put(ctx, f, r) }); err != nil {
			return err
		}
	}
	return nil
}

// fromWorkers calls use with one copy of a job's model, or of a part of it, after the other, until it returns nil.
// Reading a damaged copy ends with an error.
func (l *leader) fromWorkers(ctx context.Context, j *cluster.Job, part *pb.FilePart, use func(blobstore.File, io.Reader) error) error {
	if err := l.awaitAny(ctx, j.Members); err != nil {
		return err
	}
	var errs []error
	holders := l.holders(j)
	for i, m := range slices.Concat(holders, l.sampleWorkers(1, j.Labels)) {
		err, inS3 := errors.New("not alive"), i >= len(holders)
		if address := l.addressOf(m.Worker); address != "" {
			err = l.c.readModel(ctx, m.Worker, address, j, &pb.FetchModelRequest{JobId: j.Key, Copy: inS3, Part: part}, use)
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

func (c *Coordinator) readModel(ctx context.Context, worker, address string, j *cluster.Job, r *pb.FetchModelRequest, use func(blobstore.File, io.Reader) error) error {
	conn, err := c.connTo(worker, address)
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
	if late.Stop(); err != nil {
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

// holders returns the last members of a job, and other workers that have files of it.
func (l *leader) holders(j *cluster.Job) []cluster.Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Clone(j.Members)
	for id, s := range l.sessions {
		if _, ok := s.saved[j.Key]; ok && j.Member(id) == nil {
			all = append(all, cluster.Member{Worker: id})
		}
	}
	return all
}
