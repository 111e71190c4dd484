package filestore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// ReportMissing adds to r the models, uploads, checkpoints and datasets that the state refers to but this node lacks.
//
// It ignores shards (prepared data), because they can be rebuilt. A missing upload is reported even if its shards
// exist, because the upload may also contain weights and tokenizers.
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

// DataWarning returns a warning for users if this node has failed to find the data of an unfinished job on any machine.
// Otherwise it returns "". It does not access the disk.
func (s *Store) DataWarning(j *cluster.Job) string {
	_, err := s.copies.result(j.DataRoot)
	switch {
	case j.Phase.Ended() || !errors.Is(err, blobstore.ErrAbsent):
		return ""
	case j.Data != "":
		return fmt.Sprintf("the files of its dataset %s are missing: add them again with `lockstep data add`", j.Data)
	}
	return "the job's uploaded files are missing from the cluster: submit a job with the same files to upload them again"
}

// wasInterrupted reports whether a job was unfinished when the cluster fell back to an older state, for example through
// a restore from a backup. It returns false if the job has since succeeded or been cancelled.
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
