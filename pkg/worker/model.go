package worker

import (
	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/model"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// modelSaver returns the function that writes the job's model file when training has ended.
func (w *worker) modelSaver(a *pb.Assignment, j *prepare.Job) (func(*replica, *heldout.Result) (finished, error), error) {
	p, err := model.ProvenanceOf(j)
	// Build the metadata once now, so that an error appears before training rather than after it.
	if err == nil {
		_, err = p.Metadata(j.Spec, j.Train.Manifest)
	}
	return func(r *replica, learned *heldout.Result) (finished, error) {
		p.HeldOut, p.UnfinishedAt = learned, int64(r.haltedAt())
		p.BatchesSHA256 = r.batches.All.String()
		metadata, err := p.Metadata(j.Spec, j.Train.Manifest)
		if err != nil {
			return finished{}, err
		}
		var sources delta.Sources
		if j.Plan.Trained() < j.Plan.Parameters() {
			sources = weights.Sources(j.Spec, j.Root)
			sources.InPlace = a.BaseInPlace
		}
		sum, store, err := w.disk.SaveModel(a.JobId, metadata, tensorsOf(r.learner.ParamTensors()), sources)
		return finished{sum, store}, err
	}, err
}
