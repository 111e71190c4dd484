package resolve

import (
	"cmp"
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The stages in this file choose the training settings for jobs with pretrained models. They also apply to jobs with
// the user's own layers, which may omit those settings only if they have the field scale. A job with "model: auto" has
// already received its training settings from its task.

// objective sets the job's default loss and metrics. It also asks the job's task for the usual training settings of its
// pretrained models, which later stages use.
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
		if !d.Has("loss") || objective.BaseLoss(d.Net.Loss) == o.Loss {
			d.Set("metrics", o.Metrics)
		}
	}
	d.Set("optimizer", "adamw") // The learning rate is chosen later.
	d.Because("optimizer", "usual for fine-tuning")
	return d.Apply()
}

// firstTrained returns the first pretrained model that is not frozen. If all are frozen, it returns the first one.
func firstTrained(spec *job.Spec) job.Pretrained {
	i := slices.IndexFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode != pretrained.Frozen })
	return spec.Pretrained[max(i, 0)]
}

// records returns the number of training records in an epoch.
func (r *resolver) records() int { return drawRecords(r.spec, r.data.Train.Records) }

// size sets the global batch size and the number of lanes into which a batch is split.
func (r *resolver) size(context.Context) (*job.Spec, error) {
	d := r.draft()
	switch {
	case len(d.Pretrained) > 0 || !d.Has("global_batch"):
		r.batch = d.SetSize(r.usual, r.records())
	case d.Scale != nil:
		r.batch = draft.Size{Batch: d.GlobalBatch, Usual: d.GlobalBatch, RateFactor: 1}
		// Do not consider workers.max, which must not change the trained model.
		d.Set("lanes", min(max(8, d.Workers.Min), d.GlobalBatch))
	}
	return d.Apply()
}

// optimizer fills in the default learning rate and gradient clipping for a job with pretrained models. For a job with
// its own layers, it chooses an optimizer only if the job has none.
func (r *resolver) optimizer(context.Context) (*job.Spec, error) {
	d := r.draft()
	kind := cmp.Or(d.Net.Optimizer.Kind, "adamw")
	if !hasAdamsRates(kind) {
		return r.spec, nil
	}
	usual := object{"lr": r.batch.Rate(r.usual.LR), "clip_norm": 1.0}
	if len(d.Pretrained) == 0 && (d.Has("optimizer") || d.Net.Optimizer.Fields["lr"] != nil) {
		// A job that gives only its learning rate trains like one that writes this optimizer with that rate.
		d.Set("optimizer", kind)
		if r.choseBatchForOwnLayers() {
			d.NoteReplaced("optimizer", object{"adamw": usual})
		}
		return d.Apply()
	}

	d.Replace("optimizer", object{kind: draft.Overlay(usual, d.Net.Optimizer.Fields)})
	d.Because("optimizer."+kind+".lr", "%s", r.batch.RateReason(r.usual.LR))
	return d.Apply()
}

// hasAdamsRates reports whether the default learning rates, which were chosen for Adam, suit an optimizer. They suit
// Muon too, because it scales its updates to match Adam's.
func hasAdamsRates(kind string) bool { return kind == "adam" || kind == "adamw" || kind == "muon" }

// length sets the number of epochs or steps, and the learning rate schedule.
func (r *resolver) length(context.Context) (*job.Spec, error) {
	d := r.draft()
	if len(d.Pretrained) > 0 || !d.Has("epochs") && !d.Has("steps") {
		d.SetLength(r.usual, r.batch, r.records())
	} else if r.choseBatchForOwnLayers() && !d.Has("schedule") && !leavesMuonOpen(r.spec) {
		d.Note("the job sets epochs or steps itself, so it does not get the default schedule; " + remedy.Set("schedule", "cosine") + " makes the learning rate decay")
	}
	return d.Apply()
}

// choseBatchForOwnLayers reports whether the batch size was chosen automatically for a job without pretrained models.
// That happens only if the job has a "scale" section. A job that specifies its batch size is assumed to be tuned for
// one machine, and gets no notes about defaults that it misses.
func (r *resolver) choseBatchForOwnLayers() bool { return r.batch.Lanes > 0 }

// maxFeatureCache is the largest default size of the feature cache (workers.features), in MiB.
const maxFeatureCache = 4 << 10

// featureCache configures the job so that frozen pretrained layers compute each record only once. It makes the cache
// for their outputs large enough for all records. It also keeps each record in the same lane (slice of the batch) in
// every epoch, so that the record stays with the worker that has cached it.
func (r *resolver) featureCache(context.Context) (*job.Spec, error) {
	d, j := r.draft(), r.ungrouped
	if j == nil {
		return r.spec, nil
	}
	if need := int(min(j.FeatureBytes>>20+1, maxFeatureCache)); need > d.Workers.Features {
		d.Set("workers.features", need)
	}
	if r.cachesFeatures() {
		d.Set("shuffle", "lane")
	}
	return d.Apply()
}

// cachesFeatures reports whether the workers can keep the outputs of the job's frozen pretrained layers.
func (r *resolver) cachesFeatures() bool {
	return r.ungrouped != nil && r.ungrouped.Plan.Features() > 0 && len(r.spec.Augment) == 0
}
