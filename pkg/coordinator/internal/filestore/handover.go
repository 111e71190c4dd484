package filestore

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// HasModel reports whether a job has succeeded, and this node has the files of its model.
func (s *Store) HasModel(j *cluster.Job) bool {
	return j.Phase == cluster.Succeeded && !j.LacksModel() &&
		!slices.ContainsFunc(j.ModelBlobs(), func(b cluster.Blob) bool { return !s.Blobs.HasFile(blobstore.File(b)) })
}

// ReportMissing adds to a report the files that a state needs, and this node lacks.
func (s *Store) ReportMissing(state *cluster.State, r *pb.ReportResponse) {
	lacks := func(root string) bool { return blobstore.IsID(root) && !s.Blobs.Has(root) }
	r.MissingModels = map[string]string{}
	for _, j := range state.Jobs() {
		if j.Phase == cluster.Succeeded && !s.HasModel(j) {
			r.MissingModels[j.ID] = j.WeightsSHA
		}
		failedSince := j.Phase == cluster.Failed && slices.ContainsFunc(state.Recovery().Findings, func(f cluster.Finding) bool {
			return j.SubmittedAt.Before(f.At) && j.EndedAt.After(f.At)
		})
		if (!j.Phase.Ended() || failedSince) && j.Search == "" && j.Data == "" && lacks(j.DataRoot) && (j.Shards == "" || lacks(j.Shards)) {
			r.MissingUploads = append(r.MissingUploads, j.ID)
		}
	}
	for _, h := range state.Searches() {
		if !h.Phase.Ended() && h.Data == "" && slices.ContainsFunc(h.Uploads, lacks) {
			r.MissingUploads = append(r.MissingUploads, h.ID)
		}
	}
	for _, d := range state.DataSets() {
		if slices.ContainsFunc(d.Versions, func(v cluster.DataVersion) bool { return lacks(v.Root) }) {
			r.MissingDatasets = append(r.MissingDatasets, d.Name)
		}
	}
}

// SendModel makes the model of a job durable in another group, where the job has this id.
func (s *Store) SendModel(ctx context.Context, to *grpc.ClientConn, id string, j *cluster.Job) error {
	for _, b := range j.ModelBlobs() {
		f := blobstore.File(b)
		if _, err := blobstore.Output(f, func() (io.ReadCloser, error) { return s.Blobs.Read(f) }).Send(ctx, to, func(int64, int64) {}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, replicateTimeout)
	defer cancel()
	_, err := pb.NewStorageClient(to).Commit(ctx, &pb.CommitRequest{JobId: id, File: blobstore.File(j.Model).Part(), Parts: toParts(j.ModelParts)})
	return err
}
