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
	"github.com/lockstep-ml/lockstep/internal/delta"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/heldout"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/weights"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// modelSaver returns task.saveModel for a job.
func (w *worker) modelSaver(a *pb.Assignment, j *prepare.Job) (func(learner, *heldout.Result) (finished, error), error) {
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
		var sources delta.Sources
		if j.Plan.Trained() < j.Plan.Parameters() {
			sources = weights.Sources(j.Spec, j.Root)
			sources.InPlace = a.BaseInPlace
		}
		return w.saveModel(a.JobId, metadata, l, sources)
	}, err
}

// saveModel returns the model of a learner, which must not change while that is in use. The model
// does not depend on the cluster. The copy on this worker's disk is optional.
func (w *worker) saveModel(id string, metadata map[string]string, l learner, sources delta.Sources) (finished, error) {
	path, err := w.disk.modelPath(id)
	if err != nil {
		return finished{}, err
	}
	tensors := tensorsOf(l.ParamTensors())
	write := func(to io.Writer) error { return safetensors.Write(to, tensors, metadata) }
	var f blobstore.File
	var split *splitModel
	var hashing sync.WaitGroup
	defer hashing.Wait() // after a panic
	hashing.Go(func() {
		defer panics.Catch(&err)
		if f, err = blobstore.Describe(write); err == nil {
			split = w.split(id, sources, f, tensors, metadata)
		}
	})
	size, writeCopy := bytesOf(tensors), write
	if len(sources.Files) > 0 && w.bucket == nil { // the copies in S3 are self-contained
		if hashing.Wait(); split != nil {
			size, writeCopy = split.delta.Size, split.Write
		}
	}
	kept := w.disk.keepModel(id, path, size, writeCopy)
	hashing.Wait()
	var entry checkpoint.Entry
	if kept {
		entry = checkpoint.Entry{Path: path, SHA256: f.SHA256, Bytes: f.Size}
	}
	toS3 := sync.OnceFunc(func() { w.copies.add(modelSeries(id), upload{entry: entry, model: true, keep: 1}) })
	return finished{f.SHA256, func(ctx context.Context) error {
		if toS3(); split != nil && !split.baseChanged {
			return w.storeSplit(ctx, id, f, split)
		}
		return w.store(ctx, id, nil, f, blobstore.Generated(write))
	}}, err
}

// openModel opens the model of a job, or the part of it that a coordinator asks for. The caller must call release when it has closed the file.
func (w *worker) openModel(ctx context.Context, r *pb.FetchModelRequest) (_ io.ReadCloser, size int64, release func(), err error) {
	if part := blobstore.FileOf(r.GetPart()); r.GetPart() != nil {
		f, err := w.openPart(r, part)
		return f, part.Size, func() {}, err
	}
	path, release, err := w.modelFile(ctx, r)
	if err != nil {
		return nil, 0, release, err
	}
	f, err := joinModel(path, func(b delta.Base) (*os.File, error) { return w.sent.OpenUnverified(b.File) }) // the coordinator verifies the model
	if err != nil {
		return nil, 0, release, err
	}
	return f, f.Size(), release, nil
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
func (w *worker) readModel(ctx context.Context, r *pb.ExamineRequest, j *prepare.Job) (*model.File, error) {
	path, err := w.disk.modelPath(r.GetJob().GetJobId())
	if err != nil {
		return nil, err
	}
	read := func(path string) (*model.File, error) {
		f, err := joinModel(path, func(b delta.Base) (*os.File, error) { return weights.Sources(j.Spec, j.Root).Find(b) })
		if err != nil {
			return nil, err
		}
		return model.ReadOpenFile(f, "")
	}
	file, err := read(path)
	if err == nil && (r.GetModelSha256() == "" || file.SHA256 == r.GetModelSha256()) {
		return file, nil
	}
	file.Close()                                         // read only: nothing can be lost
	path = filepath.Join(filepath.Dir(path), "examined") // one examination runs at a time
	defer os.Remove(path)
	stored := blobstore.File{SHA256: r.GetModelSha256(), Size: r.GetModelBytes()}
	if r.GetDelta() != nil {
		stored = blobstore.FileOf(r.GetDelta())
	}
	w.disk.budget.MakeRoom(stored.Size)
	err = w.load(ctx, stored, func(from io.Reader) error {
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
	return read(path)
}
