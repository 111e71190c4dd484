package resolve

import (
	"cmp"
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// The training of pretrained models, and of the user's own layers, which may leave it open only with the field
// scale. An automatic job has got its training from its task.

// objective asks the task how its pretrained models are usually trained, and sets the loss and the metrics.
func (r *resolver) objective(context.Context) (*job.Spec, error) {
	if len(r.spec.Pretrained) == 0 {
		r.usual = draft.Training{LR: 1e-3, Epochs: 5, MaxEpochs: 60, MinSteps: 3000}
		r.usual.Sizing = draft.Sizing{Batch: 32, MaxBatch: 512, EnoughSteps: 3000, Lane: 8}
		return r.spec, nil
	}
	first := firstTrained(r.spec)
	hooks := tasks.Of(r.spec).Finetune(first.Network.Kind)
	o := hooks.Objective(r.spec, r.data.Train)
	r.usual = hooks.Training(first, r.data.Train, o)

	d := r.draft()
	if !d.Has("outputs") {
		d.Set("loss", o.Loss)
		if !d.Has("loss") || nn.BaseLoss(d.Net.Loss) == o.Loss {
			d.Set("metrics", o.Metrics)
		}
	}
	d.Set("optimizer", "adamw") // here, for its place in the job
	d.Because("optimizer", "usual for fine-tuning")
	return d.Apply()
}

// firstTrained returns the first pretrained model that is not frozen, or else the first.
func firstTrained(spec *job.Spec) job.Pretrained {
	i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode != pretrained.Frozen })
	return spec.Pretrained[max(i, 0)]
}

// records returns the number of training records in an epoch.
func (r *resolver) records() int { return drawRecords(r.spec, r.data.Train.Records) }

// size sets the batch and its lanes.
func (r *resolver) size(context.Context) (*job.Spec, error) {
	d := r.draft()
	switch {
	case len(d.Pretrained) > 0 || !d.Has("global_batch"):
		r.batch = d.SetSize(r.usual, r.records())
	case d.Scale != nil:
		r.batch = draft.Size{Batch: d.GlobalBatch, Usual: d.GlobalBatch, RateFactor: 1}
		d.Set("lanes", min(max(8, d.Workers.Min), d.GlobalBatch)) // workers.max changes no result
	}
	return d.Apply()
}

// optimizer completes the optimizer of pretrained models, and chooses one for other layers that have none.
func (r *resolver) optimizer(context.Context) (*job.Spec, error) {
	d := r.draft()
	kind := cmp.Or(d.Net.Optimizer.Kind, "adamw")
	if !hasAdamsRates(kind) {
		return r.spec, nil
	}
	usual := object{"lr": r.batch.Rate(r.usual.LR), "clip_norm": 1.0}
	if len(d.Pretrained) == 0 && d.Has("optimizer") {
		if r.sizedOwnLayers() {
			d.NoteReplaced("optimizer", object{"adamw": usual})
		}
		return d.Spec, nil
	}

	d.Replace("optimizer", object{kind: draft.Overlay(usual, d.Net.Optimizer.Fields)})
	d.Because("optimizer."+kind+".lr", "%s", r.batch.RateReason(r.usual.LR))
	return d.Apply()
}

// hasAdamsRates reports whether the usual rates suit an optimizer. Muon scales its updates to those of Adam.
func hasAdamsRates(kind string) bool { return kind == "adam" || kind == "adamw" || kind == "muon" }

// length sets the epochs or the steps, and the schedule.
func (r *resolver) length(context.Context) (*job.Spec, error) {
	d := r.draft()
	if len(d.Pretrained) > 0 || !d.Has("epochs") && !d.Has("steps") {
		d.SetLength(r.usual, r.batch, r.records())
	} else if r.sizedOwnLayers() && !d.Has("schedule") && !leavesMuonOpen(r.spec) {
		d.Note("the length is named, so the job does not get the default schedule; " + remedy.Set("schedule", "cosine") + " lets the rate fall")
	}
	return d.Apply()
}

// sizedOwnLayers reports whether a job without pretrained models has left its batch to the field scale. One that
// names it is taken as tuned for one machine, and misses no default.
func (r *resolver) sizedOwnLayers() bool { return r.batch.Lanes > 0 }

// maxFeatureCache bounds the default of workers.features, in MiB.
const maxFeatureCache = 4 << 10

// featureCache has frozen pretrained layers compute each record once: the cache has room for all, and
// a record stays in its lane, and so with its worker.
func (r *resolver) featureCache(context.Context) (*job.Spec, error) {
	d, j := r.draft(), r.ungrouped
	if j == nil {
		return r.spec, nil
	}
	if need := int(min(j.FeatureBytes>>20+1, maxFeatureCache)); need > d.Workers.Features {
		d.Set("workers.features", need)
	}
	if j.Plan.Features() > 0 && len(d.Augment) == 0 {
		d.Set("shuffle", "lane")
	}
	return d.Apply()
}
