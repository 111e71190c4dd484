package worker

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/heldout"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// modelSaver returns task.saveModel for a job.
func (w *worker) modelSaver(id string, j *prepare.Job) (func(learner, *heldout.Result) (finished, error), error) {
	p, err := model.ProvenanceOf(j)
	if err == nil { // an error must not wait for the end of the training
		_, err = p.Metadata(j.Spec, j.Train.Manifest)
	}
	return func(l learner, learned *heldout.Result) (finished, error) {
		p.HeldOut = learned
		metadata, err := p.Metadata(j.Spec, j.Train.Manifest)
		if err != nil {
			return finished{}, err
		}
		return w.saveModel(id, metadata, l)
	}, err
}

// saveModel returns the model of a learner, which must not change while that is in use. The model
// does not depend on the cluster. The copy on this worker's disk is optional.
func (w *worker) saveModel(id string, metadata map[string]string, l learner) (finished, error) {
	path, err := w.disk.modelPath(id)
	if err != nil {
		return finished{}, err
	}
	tensors := tensorsOf(l.ParamTensors())
	write := func(to io.Writer) error { return safetensors.Write(to, tensors, metadata) }
	var f blobstore.File
	var hashing sync.WaitGroup
	defer hashing.Wait() // after a panic
	hashing.Go(func() {
		defer panics.Catch(&err)
		f, err = blobstore.Describe(write)
	})
	kept := w.disk.keepModel(id, path, bytesOf(tensors), write)
	hashing.Wait()
	var entry checkpoint.Entry
	if kept {
		entry = checkpoint.Entry{Path: path, SHA256: f.SHA256, Bytes: f.Size}
	}
	toS3 := sync.OnceFunc(func() { w.copies.add(modelSeries(id), upload{entry: entry, model: true, keep: 1}) })
	return finished{f.SHA256, func(ctx context.Context) error {
		toS3()
		return w.store(ctx, id, nil, f, blobstore.Generated(write))
	}}, err
}

// modelFile returns the path of a job's model on this disk, or of its copy from S3. The caller must
// call release when it has read the file.
func (w *worker) modelFile(ctx context.Context, r *pb.FetchModelRequest) (path string, release func(), err error) {
	release = func() {}
	if path, err = w.disk.modelPath(r.GetJobId()); err != nil {
		return "", release, status.Error(codes.InvalidArgument, err.Error())
	}
	if !r.GetCopy() {
		return path, release, nil
	}
	if w.bucket == nil {
		return "", release, status.Error(codes.NotFound, "this worker has no --copy-checkpoints")
	}
	dir := filepath.Join(w.disk.copied(), newIncarnation())
	if path, err = w.bucket.to.Newest(ctx, modelSeries(r.GetJobId()), dir); errors.Is(err, remote.ErrAbsent) {
		err = status.Error(codes.NotFound, err.Error())
	}
	return path, func() { _ = os.RemoveAll(dir) }, err
}

// readModel reads the model of a finished job. It fetches one that is missing here, or damaged.
func (w *worker) readModel(ctx context.Context, r *pb.ExamineRequest) (*model.File, error) {
	path, err := w.disk.modelPath(r.GetJob().GetJobId())
	if err != nil {
		return nil, err
	}
	file, err := model.ReadFileFor(path, "")
	if err == nil && (r.GetModelSha256() == "" || file.SHA256 == r.GetModelSha256()) {
		return file, nil
	}
	file.Close()                                         // read only: nothing can be lost
	path = filepath.Join(filepath.Dir(path), "examined") // one examination runs at a time
	defer os.Remove(path)
	w.disk.budget.MakeRoom(r.GetModelBytes())
	err = w.load(ctx, blobstore.File{SHA256: r.GetModelSha256(), Size: r.GetModelBytes()}, func(from io.Reader) error {
		to, err := os.Create(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(to, from)
		return errors.Join(err, to.Close())
	})
	if err != nil {
		return nil, err
	}
	return model.ReadFileFor(path, "")
}
