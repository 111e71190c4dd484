package filestore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ReportMissing adds to a report the files that a state needs, and this node lacks. Shards can be made again, so they are
// no loss. Nor do they replace an upload, which may also have weights and tokenizers.
func (s *Store) ReportMissing(state *cluster.State, r *pb.ReportResponse) {
	r.MissingModels = map[string]string{}
	for _, j := range state.Jobs() {
		if j.Phase == cluster.Succeeded && !s.HasModel(j) {
			r.MissingModels[j.ID] = j.WeightsSHA
		}

		interrupted := wasInterrupted(state, j)
		if (!j.Phase.Ended() || interrupted) && j.Search == "" && (s.lacksUpload(j.DataRoot) || s.lacksTexts(j.Texts)) {
			r.MissingUploads = append(r.MissingUploads, j.ID)
		}
		if interrupted && !j.Phase.Ended() && len(j.Checkpoints) > 0 && !slices.ContainsFunc(j.Checkpoints, s.outlivesWorkers) {
			r.MissingCheckpoints = append(r.MissingCheckpoints, j.ID)
		}
	}

	for _, h := range state.Searches() {
		if !h.Phase.Ended() && (slices.ContainsFunc(h.Uploads, s.lacksUpload) || s.lacksTexts(h.Texts)) {
			r.MissingUploads = append(r.MissingUploads, h.ID)
		}
	}

	for _, d := range state.DataSets() {
		if slices.ContainsFunc(d.Versions, func(v cluster.DataVersion) bool { return s.lacksUpload(v.Root) }) {
			r.MissingDatasets = append(r.MissingDatasets, d.Name)
		}
	}
}

// DataWarning says that this node has looked in vain for the upload of an unfinished job, or returns "". It reads no disk.
func (s *Store) DataWarning(j *cluster.Job) string {
	_, err := s.copies.result(j.DataRoot)
	switch {
	case j.Phase.Ended() || !errors.Is(err, blobstore.ErrAbsent):
		return ""
	case j.Data != "":
		return fmt.Sprintf("the files of its dataset %s are missing: add them again with `lockstep data add`", j.Data)
	}
	return "its uploaded files are missing: submit a job with the same files"
}

// wasInterrupted reports whether a job was unfinished when the cluster went back in time, and still is, or has failed.
func wasInterrupted(state *cluster.State, j *cluster.Job) bool {
	if j.Phase.Ended() && j.Phase != cluster.Failed {
		return false
	}
	return slices.ContainsFunc(state.Recovery().Findings, func(f cluster.Finding) bool {
		return j.SubmittedAt.Before(f.At) && (!j.Phase.Ended() || j.EndedAt.After(f.At))
	})
}

func (s *Store) lacksUpload(root string) bool { return blobstore.IsID(root) && !s.Blobs.Has(root) }

func (s *Store) lacksTexts(texts cluster.Texts) bool {
	return slices.ContainsFunc(texts.Blobs(), func(b cluster.Blob) bool { return !s.Blobs.HasFile(blobstore.File(b)) })
}

func (s *Store) outlivesWorkers(k cluster.Checkpoint) bool {
	return k.Copied || s.Blobs.HasFile(blobstore.File{SHA256: k.SHA256, Size: k.Bytes})
}
