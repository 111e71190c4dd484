package filestore

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// HasModel reports whether a job has succeeded, and this node has the files of its model.
func (s *Store) HasModel(j *cluster.Job) bool {
	return j.Phase == cluster.Succeeded && !j.LacksModel() &&
		!slices.ContainsFunc(j.ModelBlobs(), func(b cluster.Blob) bool { return !s.Blobs.HasFile(blobstore.File(b)) })
}

// SendModel copies a job's model, and then its optimizer state, to another group of coordinators, and commits them
// there. id is the job's id in that group.
func (s *Store) SendModel(ctx context.Context, to *grpc.ClientConn, id string, j *cluster.Job) error {
	err := s.commitAt(ctx, to, &pb.CommitRequest{JobId: id, File: blobstore.File(j.Model).Part(), Parts: toParts(j.ModelParts)}, j.ModelBlobs()...)
	if state := blobstore.File(j.Optimizer); err == nil && j.HasOptimizer() && s.Blobs.HasFile(state) {
		err = s.commitAt(ctx, to, &pb.CommitRequest{JobId: id, File: state.Part(), Optimizer: true}, j.Optimizer)
		// This code means that the other group's record of the job does not refer to this optimizer state. The state is
		// then not needed there.
		if status.Code(err) == codes.FailedPrecondition {
			return nil
		}
	}
	return err
}

// commitAt uploads files to another group of coordinators, and then sends the request r that commits them.
func (s *Store) commitAt(ctx context.Context, to *grpc.ClientConn, r *pb.CommitRequest, files ...cluster.Blob) error {
	for _, b := range files {
		f := blobstore.File(b)
		if _, err := blobstore.Output(f, func() (io.ReadCloser, error) { return s.Blobs.Read(f) }).Send(ctx, to, func(int64, int64) {}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, replicateTimeout)
	defer cancel()
	_, err := pb.NewStorageClient(to).Commit(ctx, r)
	return err
}
