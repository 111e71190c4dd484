package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// calibrate turns on the choice of thresholds for a multi-label classifier, and temperature calibration for a classifier
// that consists of a pretrained model and a new head.
func (r *resolver) calibrate(context.Context) (*job.Spec, error) {
	d := r.draft()
	if heldout.Labels(r.spec, r.data.Train) != nil {
		d.Set("tune_thresholds", true)
		d.Because("tune_thresholds", "a threshold of 0.5 misses most labels that are rare or hard to predict")
	}

	calibrates := d.Calibrate
	if len(d.Pretrained) > 0 && !d.Has("calibrate") {
		p := d.Pretrained[0]
		calibrates = p.Path == "model[0].pretrained" && p.Last && p.Output == pretrained.Head && d.MinimizesLogLoss() && r.ungrouped.CanScale
	}
	if calibrates {
		d.Set("calibrate", true)
	}
	if calibrates && d.Start.Weights != "" && d.Net.EarlyStop != nil && objective.BaseLoss(d.Net.Loss) != "quantile" {
		d.Set("calibrate_start", false)
		d.Because("calibrate_start", "if no epoch is better than the start model, that model stays as it is")
	}
	return d.Apply()
}

// calibrationForLoss removes the default temperature calibration from a job with "model: auto" if the job continues a
// model that was trained with a modified cross-entropy loss, such as label smoothing. The job inherits that loss, and
// calibration would undo its effect.
func (h *heir) calibrationForLoss(completed *job.Spec) (*job.Spec, error) {
	old := draft.Draft{Spec: h.old.Job}
	if h.Has("loss") || old.MinimizesLogLoss() || objective.BaseLoss(completed.Net.Loss) != "cross_entropy" {
		return completed, nil
	}
	return completed.With(h.Copy("calibrate"))
}
