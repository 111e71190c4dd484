package disk

import (
	"context"
	"errors"
	"io"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// splitModel is a model that is stored in two parts. The base consists of the pretrained files that the job started
// from, and the delta holds the tensors that are not in those files.
type splitModel struct {
	*delta.Parts
	delta   blobstore.File
	sum     digest.Sum // checksums of the delta file
	sources delta.Sources
	// baseChanged is true if one of the pretrained files has changed or become unreadable. The model must then be
	// uploaded whole.
	baseChanged bool
}

// split tries to express a model as a delta, which holds only the tensors that are not in the given pretrained files.
// It returns nil if the model should be stored whole instead.
func (d *Disk) split(job string, sources delta.Sources, model blobstore.File, tensors []safetensors.Tensor, metadata map[string]string) *splitModel {
	if len(sources.Files) == 0 {
		return nil
	}
	s := &splitModel{sources: sources}
	var err error
	s.Parts, err = sources.Split(model, tensors, metadata)
	if s.Parts != nil {
		h := digest.New()
		err = s.Write(h)
		s.sum = h.Sum()
		s.delta = blobstore.File{SHA256: s.sum.SHA256, Size: s.sum.Size}
	}
	if err != nil {
		d.conf.Log.Warn("could not store the model as a difference from its base model, so it is stored whole and takes more disk space", zap.String("job", job), zap.Error(err))
	}
	if err != nil || s.Parts == nil {
		return nil
	}
	return s
}

// storeSplit uploads a model as a delta and the pretrained files that the delta refers to. It returns once a quorum of
// the coordinators has all of them. Usually the coordinators already have the pretrained files.
func (c coordinators) storeSplit(ctx context.Context, job string, model blobstore.File, s *splitModel) error {
	files := []output{{s.delta, blobstore.Generated(s.Write)}}
	for _, b := range s.Base {
		if !s.sources.InPlace {
			files = append(files, output{b.File, blobstore.Generated(func(to io.Writer) error { return s.copyBase(to, b) })})
		}
	}
	request := &pb.CommitRequest{JobId: job, File: model.Part()}
	for _, f := range files {
		request.Parts = append(request.Parts, f.Part())
	}
	return c.commit(ctx, request, files...)
}

// copyBase copies the pretrained file b to the writer and verifies its checksum. It sets baseChanged if the file has
// changed or cannot be read.
func (s *splitModel) copyBase(to io.Writer, b delta.Base) error {
	f, err := s.sources.Scope.Open(b.Path)
	if err == nil {
		defer f.Close() // Ignore the error: the file was only read.
		_, err = io.Copy(to, b.Verify(f))
	}
	s.baseChanged = s.baseChanged || err != nil && !errors.Is(err, io.ErrClosedPipe)
	return err
}

// openPart opens one part of a model that is stored as a delta: either the delta itself, or a pretrained file that the
// user uploaded. The coordinator that requested the part verifies its checksum.
func (d *Disk) openPart(r *pb.FetchModelRequest, part blobstore.File) (io.ReadCloser, error) {
	if path, size, _ := d.model(r.GetJobId()); size == part.Size && !r.GetCopy() && !d.sent.HasFile(part) {
		return atomicfile.Open(path)
	}
	return d.sent.Read(part)
}

func joinModel(path string, find delta.Finder) (*delta.File, error) {
	f, err := atomicfile.Open(path)
	if err != nil {
		return nil, err
	}
	return delta.Join(f, find)
}
