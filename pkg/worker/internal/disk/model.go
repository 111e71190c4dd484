package disk

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// modelPath returns the path for the model of a job, whether it exists or not.
func (d *outputs) modelPath(job string) (string, error) {
	if job == "" || job == "." || job == ".." || strings.ContainsAny(job, `/\:`+"\x00") {
		return "", fmt.Errorf("%q is not a valid job id", job)
	}
	return filepath.Join(d.conf.DataDir, "models", job+".safetensors"), nil
}

// keepModel writes this worker's copy of a model, and reports whether it succeeded. The file is not synced, because the
// coordinators hold the durable copy and every reader verifies the checksum.
func (d *outputs) keepModel(job, path string, size int64, write func(io.Writer) error) bool {
	d.budget.MakeRoom(size)
	err := cmp.Or(d.conf.Faults.NoSpace(), os.MkdirAll(filepath.Dir(path), 0o755))
	if err == nil {
		err = os.WriteFile(path+copySuffix, nil, 0o644)
	}
	if err == nil {
		err = atomicfile.WriteUnsynced(path, write)
	}
	if err != nil {
		d.conf.Log.Warn("could not keep a copy of the model", zap.String("job", job), zap.Error(err))
	}
	return err == nil
}

// SaveModel hashes a model and tries to write a copy to this worker's disk. A failure to write the copy is not an
// error. It returns the model's SHA-256 and a function that uploads the model to the coordinators. The tensors must not
// change until the upload has finished.
func (d *Disk) SaveModel(id string, metadata map[string]string, tensors []safetensors.Tensor, sources delta.Sources) (sum string, store func(context.Context) error, err error) {
	path, err := d.modelPath(id)
	if err != nil {
		return "", nil, err
	}
	write := func(to io.Writer) error { return safetensors.Write(to, tensors, metadata) }
	var f blobstore.File
	var split *splitModel
	// Hash the model in the background while the local copy is being written.
	whole := digest.New()
	var hashing sync.WaitGroup
	defer hashing.Wait() // Wait for the goroutine even if this function panics.
	hashing.Go(func() {
		defer panics.Catch(&err)
		if err = write(whole); err == nil {
			f = blobstore.File{SHA256: whole.Sum().SHA256, Size: whole.Size()}
			split = d.split(id, sources, f, tensors, metadata)
		}
	})
	size, writeCopy := BytesOf(tensors), write
	var written *splitModel // the model as a delta against pretrained weights; nil if the local copy is the whole model
	// Store the local copy as a delta against the pretrained weights if possible. Do not do so if the file will be
	// copied to S3, where models must be self-contained.
	if len(sources.Files) > 0 && d.bucket == nil {
		hashing.Wait()
		if split != nil {
			size, writeCopy, written = split.delta.Size, split.Write, split
		}
	}
	kept := d.keepModel(id, path, size, writeCopy)
	hashing.Wait()
	var entry checkpoint.Entry
	if kept {
		entry = checkpoint.Entry{Path: path, SHA256: f.SHA256, Bytes: f.Size}
		d.offer(path, whole.Sum(), written)
	}
	toS3 := sync.OnceFunc(func() { d.Copies.Add(modelSeries(id), Upload{Entry: entry, modelOf: id, Keep: 1}) })
	return f.SHA256, func(ctx context.Context) error {
		toS3()
		if split != nil && !split.baseChanged {
			return d.coordinators.storeSplit(ctx, id, f, split)
		}
		return d.coordinators.store(ctx, id, nil, f, blobstore.Generated(write))
	}, err
}

// offer registers a model file in the machine's shared cache, so that other local processes can copy it instead of
// downloading it.
//
// The last argument is nil if the file holds the whole model. Otherwise the file is a delta against pretrained weights,
// and a process that wants the whole model adds the pretrained weights itself.
func (d *Disk) offer(path string, model digest.Sum, split *splitModel) {
	cache := datacache.Dir(d.conf.DataCache)
	path, err := filepath.Abs(path)
	if err != nil || model.Size < minOffered {
		return
	}

	cache.Offer(datacache.Offer{Path: path, Sum: model})
	if split != nil {
		cache.Offer(datacache.Offer{Path: path, Sum: split.sum})
	}
}

// minOffered is the size in bytes from which a model is registered in the machine's shared cache. Smaller models can be
// downloaded in milliseconds anyway.
const minOffered = 1 << 20

// SaveOptimizer returns a function that uploads the final optimizer state to the coordinators. The tensors must not
// change until the upload has finished.
func (d *Disk) SaveOptimizer(id string, tensors []safetensors.Tensor) (store func(context.Context) error) {
	write := func(to io.Writer) error { return safetensors.Write(to, tensors, nil) }
	describe := sync.OnceValues(func() (blobstore.File, error) { return blobstore.Describe(write) })

	return func(ctx context.Context) error {
		f, err := describe()
		if err != nil {
			return err
		}
		return d.coordinators.commit(ctx, &pb.CommitRequest{JobId: id, File: f.Part(), Optimizer: true}, output{f, blobstore.Generated(write)})
	}
}

// OpenModel opens a job's model so that it can be sent to a coordinator. If the model is stored as a delta and
// pretrained files, the request may ask for only one of these parts. The caller must call the returned function after
// closing the file.
func (d *Disk) OpenModel(ctx context.Context, r *pb.FetchModelRequest) (_ io.ReadCloser, size int64, release func(), err error) {
	if part := blobstore.FileOf(r.GetPart()); r.GetPart() != nil {
		f, err := d.openPart(r, part)
		return f, part.Size, func() {}, err
	}
	path, release, err := d.modelFile(ctx, r)
	if err != nil {
		return nil, 0, release, err
	}
	// Skip verifying the pretrained files here, because the coordinator verifies the whole model.
	f, err := joinModel(path, func(b delta.Base) (*os.File, error) { return d.sent.OpenUnverified(b.File) })
	if err != nil {
		return nil, 0, release, err
	}
	return f, f.Size(), release, nil
}

// modelFile returns the path of a job's model file. If the request asks for the copy in S3, modelFile first downloads
// that copy to a temporary directory. The caller must call release after reading the file.
func (d *Disk) modelFile(ctx context.Context, r *pb.FetchModelRequest) (path string, release func(), err error) {
	release = func() {}
	if path, err = d.modelPath(r.GetJobId()); err != nil {
		return "", release, status.Error(codes.InvalidArgument, err.Error())
	}
	if !r.GetCopy() {
		return path, release, nil
	}
	if d.bucket == nil {
		return "", release, status.Error(codes.NotFound, "this worker cannot read the model's copy in S3, because it was started without --copy-checkpoints")
	}
	dir := filepath.Join(d.path("copied"), rand.Text())
	path, err = d.bucket.to.Newest(ctx, modelSeries(r.GetJobId()), dir)
	if errors.Is(err, remote.ErrAbsent) {
		err = status.Error(codes.NotFound, err.Error())
	}
	return path, func() { _ = os.RemoveAll(dir) }, err
}

// ReadModel reads the model of a finished job. If this worker's copy is missing or damaged, ReadModel downloads the
// model from the coordinators.
func (d *Disk) ReadModel(ctx context.Context, r *pb.ExamineRequest, base delta.Finder) (*model.File, error) {
	path, err := d.modelPath(r.GetJob().GetJobId())
	if err != nil {
		return nil, err
	}
	read := func(path string) (*model.File, error) {
		f, err := joinModel(path, base)
		if err != nil {
			return nil, err
		}
		return model.ReadOpenFile(f, "")
	}
	file, err := read(path)
	if err == nil && (r.GetModelSha256() == "" || file.SHA256 == r.GetModelSha256()) {
		return file, nil
	}
	file.Close() // Ignore the error: the file was only read.
	// A fixed file name is safe, because the worker examines only one model at a time.
	path = filepath.Join(filepath.Dir(path), "examined")
	defer os.Remove(path)
	stored := blobstore.File{SHA256: r.GetModelSha256(), Size: r.GetModelBytes()}
	if r.GetDelta() != nil {
		stored = blobstore.FileOf(r.GetDelta())
	}
	d.budget.MakeRoom(stored.Size)
	err = d.coordinators.load(ctx, stored, func(from io.Reader) error {
		// Ignore the error: os.Create below fails too if the directory is missing.
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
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

// ProvenanceOf reads the provenance metadata from the header of this worker's copy of a model. It works on both whole
// models and deltas, and returns the zero value on any error.
func (d *outputs) ProvenanceOf(job string) (p model.Provenance) {
	path, _, _ := d.model(job)
	f, err := atomicfile.Open(path)
	if err != nil {
		return p
	}
	defer f.Close() // Ignore the error: the file was only read.
	if _, metadata, err := safetensors.ReadHead(f); err != nil || json.Unmarshal([]byte(metadata[startmodel.MetaProvenance]), &p) != nil {
		return model.Provenance{}
	}
	return p
}
