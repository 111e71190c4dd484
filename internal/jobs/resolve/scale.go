package resolve

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The files scale*.go implement the job's field scale, which asks for a plan for a cluster. The job is first resolved
// as if for one machine. scale_fastest.go then compares variants of that job with larger batches and less communication.
// scale_search.go lists and times those variants.
// scale_quality.go, scale_muon.go and scale_finetune.go estimate what a variant needs to reach the same model quality.
// This file turns a variant into job settings. docs/reference/defaults.md gives an overview.

// namedSettings reports which of the settings in job.AdjustableSettings the job specifies. These are the settings that
// may be changed to adapt a job to a cluster.
func namedSettings(spec *job.Spec) map[string]bool {
	// A learning rate suits only one optimizer, so a job that gives a rate also keeps its default optimizer.
	hasRate := spec.Net.Optimizer.Fields["lr"] != nil
	return map[string]bool{"global_batch": spec.Has("global_batch"), "lanes": spec.Has("lanes"), "epochs": spec.Has("epochs") || spec.Has("steps"),
		"lr": hasRate, "warmup": spec.Net.Schedule.Fields["warmup"] != nil, "optimizer": hasRate || spec.Has("optimizer")}
}

// openSettings returns the settings that may be changed to adapt the job to a cluster. These are the adjustable
// settings that the job either does not specify or lists in scale.adjust.
func openSettings(spec *job.Spec) []string {
	named := namedSettings(spec)
	return slices.DeleteFunc(job.AdjustableSettings(), func(name string) bool {
		return named[name] && (spec.Scale == nil || !slices.Contains(spec.Scale.Adjust, name))
	})
}

func (r *resolver) adjustable(context.Context) (*job.Spec, error) { return listAdjustable(r.spec) }

// listAdjustable records in scale.adjust which settings may be changed to adapt the job to a cluster. A coordinator
// needs this list, because it sees the job only with its defaults filled in, where they look like the user's values.
// Settings inherited from a continued model are not listed, because they may already have been adapted to a cluster.
func listAdjustable(spec *job.Spec) (*job.Spec, error) {
	open := openSettings(spec)
	if !spec.NeedsPlan() || spec.TakesStartModel() || len(open) == 0 {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	d.Replace("scale.adjust", open)
	return d.Apply()
}

// TrimAdjust shortens scale.adjust, the list of settings that may be changed to adapt the job to a cluster. It removes
// the settings that the job does not specify, which may be changed anyway. If the user later adds such a setting to the
// job file, it is then respected.
func TrimAdjust(spec *job.Spec) (*job.Spec, error) {
	if !spec.Has("scale.adjust") {
		return spec, nil
	}
	named, trimmed := namedSettings(spec), job.Setting{Path: "scale.adjust"}
	if kept := slices.DeleteFunc(slices.Clone(spec.Scale.Adjust), func(name string) bool { return !named[name] }); len(kept) > 0 {
		trimmed.Value = kept
	}
	return spec.With(trimmed)
}

// variant is one way to train a job on several machines.
type variant struct {
	machines, lanes int
	// growth is the factor by which the batch is larger than in the one-machine job.
	growth int
	// gradients is the format in which gradients are sent, such as "int8". If it is empty, the job's own format is
	// kept.
	gradients string
	// local is true if the variant uses local steps, in which workers take several optimizer steps between
	// synchronizations.
	local bool
}

// settings returns a draft with the changes that turn the one-machine job into the given variant. It returns false if
// the variant is not possible with the settings that the plan may change.
func (p *planner) settings(v variant) (d *draft.Draft, ok bool) {
	base := p.base.Spec
	d = &draft.Draft{Spec: base}
	batch := p.batch(v)
	if batch < v.lanes {
		return nil, false
	}
	d.Replace("global_batch", batch)
	d.Replace("lanes", v.lanes)
	if base.FeedSteps > 0 {
		d.Replace("feed.steps_per_epoch", p.stepsPerEpoch(batch))
	}
	if base.Has("workers.max") && base.Workers.Max > v.lanes {
		d.Replace("workers.max", v.lanes)
	}
	growth := max(float64(batch)/float64(base.GlobalBatch), 1)
	rateGrowth, lane := growth, (batch+v.lanes-1)/v.lanes
	// With local steps, each lane updates its parameters from its own records only, so the learning rate does not grow.
	if v.local {
		rateGrowth = 1
	}
	steps, ok := p.setLength(d, batch, p.variantStretch(v, batch))
	if growth > 1 || p.switched {
		p.setOptimizer(d, rateGrowth, steps)
	}
	ok = p.setSchedule(d, growth, batch, steps) && ok && (!v.local || p.setLocalSteps(d, steps, lane))
	if growth > 1 {
		ok = p.setCounters(d, batch, steps) && ok && steps >= p.fewestSteps(batch)
		ok = ok && p.canCompensateSummedLoss(rateGrowth)
	}
	if growth > 1 || p.switched {
		p.setLastEpoch(d, batch, steps)
	}
	if v.gradients != "" {
		d.Set("gradients", v.gradients)
	}
	return d, p.setNorm(d, lane) && ok
}

// batch returns the batch size of a variant, rounded down to a multiple of its lanes (slices of the batch). It is not
// rounded if a client's data loader sends the batches, because a larger batch must then consist of whole loader batches.
func (p *planner) batch(v variant) int {
	batch := p.base.Spec.GlobalBatch * v.growth
	if p.open("global_batch") && p.base.Spec.FeedSteps == 0 {
		return batch / v.lanes * v.lanes
	}
	return batch
}

// variantStretch returns how many times as many records a variant with the given batch size must train on to reach the
// quality of the one-machine job.
func (p *planner) variantStretch(v variant, batch int) float64 {
	stretch := p.stretch(max(float64(batch)/float64(p.base.Spec.GlobalBatch), 1))
	if v.local {
		stretch *= 1 + float64(float64(v.lanes)/lanesPerStretch)
	}
	return stretch
}

// setNorm makes batch_norm compute its statistics per lane (slice of the batch) if a lane has enough records, which
// avoids communication. The last argument is the number of records in a lane. It returns false if the job already
// normalizes per lane, and that number is too small.
func (p *planner) setNorm(d *draft.Draft, lane int) bool {
	base := p.base.Spec
	if !p.base.normalizesBatch() {
		if limit := base.Workers.Records; base.Start.Weights != "" && draft.TrainsBatchNorm(base) && limit == (base.GlobalBatch+base.Lanes-1)/base.Lanes {
			// A job that continues a model has inherited workers.records to keep batch_norm working per lane, and not
			// as a limit. The field may therefore follow the new lane size.
			d.Replace("workers.records", lane)
		}
		return !draft.TrainsBatchNorm(base) || lane >= min(normRecords, base.GlobalBatch/base.Lanes)
	}
	named := slices.ContainsFunc(base.Net.Model, func(n nn.Node) bool { return n.Kind == "batch_norm" && n.Fields["over"] == "batch" })
	if !named && lane >= min(normRecords, base.GlobalBatch) {
		// Setting workers.records makes per-lane statistics the default for batch_norm, even inside a pretrained model.
		d.Set("workers.records", lane)
	}
	return true
}

// epochRecords returns the number of training records in an epoch. If a client sends the batches during training, only
// a sample of the records is known, so the number is computed by assuming full batches.
func (p *planner) epochRecords() int {
	spec := p.base.Spec
	if spec.FeedSteps > 0 {
		return spec.FeedSteps * spec.GlobalBatch
	}
	return drawRecords(spec, p.base.Data.Train.Records)
}

// stepsPerEpoch returns the number of steps in an epoch for the given batch size.
func (p *planner) stepsPerEpoch(batch int) int {
	records := p.epochRecords()
	if p.base.Spec.DropLast {
		return max(records/batch, 1)
	}
	return (records + batch - 1) / batch
}

// setLength sets the number of epochs or steps for the given batch size, and returns the total number of steps. The
// last argument is the factor by which the job must train on more records than on one machine. The second result is
// false if the length would have to change, but the planner may not change it.
func (p *planner) setLength(d *draft.Draft, batch int, stretch float64) (steps int, ok bool) {
	perEpoch := p.stepsPerEpoch(batch)
	if !p.open("epochs") || max(stretch, 1/stretch) <= freeStretch && !d.Has("steps") {
		steps, _ = d.Length(perEpoch)
		return steps, stretch <= freeStretch && (!d.Has("steps") || batch == p.base.Spec.GlobalBatch)
	}
	old, _ := p.base.Length()
	epochs := stretch * float64(old) / float64(p.base.StepsPerEpoch())
	if whole := math.Round(epochs); math.Abs(whole-epochs) <= 0.03*epochs {
		d.Replace("epochs", int(whole))
		d.Replace("steps", nil)
		return int(whole) * perEpoch, true
	}
	steps = int(math.Ceil(epochs * float64(perEpoch)))
	d.Replace("steps", steps)
	d.Replace("epochs", nil)
	return steps, true
}

// normalizesBatch reports whether the job has a batch_norm layer that computes its statistics over the global batch,
// which makes the workers communicate.
func (j *Fitted) normalizesBatch() bool { return strings.HasPrefix(j.Plan.WholeBatch(), "batch_norm") }

// isPrimarySetting reports whether an adjustable setting is a primary hyperparameter. The lanes and the warm-up are
// not, because they follow from the others. A job that specifies all primary hyperparameters, as a PyTorch script does,
// leaves the plan no trade-off to make.
func isPrimarySetting(setting string) bool { return setting != "lanes" && setting != "warmup" }

// plan adapts the job to the cluster that its "scale" section describes. It replaces the one-machine job with the
// variant that trains fastest there.
func (r *resolver) plan(context.Context) (*job.Spec, error) {
	if r.spec.Has("scale.planned") && r.spec.Has("scale.speeds") {
		return r.spec.With(job.Setting{Path: "scale.speeds"})
	}
	if !r.spec.NeedsPlan() {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}
	c, err := r.searchPlan(j)
	if err != nil {
		return nil, err
	}
	r.choice = &c

	c.unplanned = &draft.Draft{Spec: r.spec}
	c.unplanned.Replace("scale", nil)

	d := &draft.Draft{Spec: c.job.Spec}
	if d.Has("workers.max") && d.Workers.Max > d.Lanes {
		d.Replace("workers.max", d.Lanes)
	}
	if open := d.Scale.Adjust; slices.ContainsFunc(open, isPrimarySetting) && len(c.named) > 0 {
		// In scale.adjust, "epochs" also stands for a length that the job gives in steps.
		kept := slices.Clone(c.named)
		if i := slices.Index(kept, "epochs"); i >= 0 && r.given.Has("steps") {
			kept[i] = "steps"
		}
		d.Note(fmt.Sprintf("the scaling plan keeps your %s, so it may choose other values for %s and for the planned number of machines; to let it change all of them, use %s%s",
			strings.Join(kept, ", "), strings.Join(open, ", "), remedy.Set("scale.adjust", c.named), remedy.OnCommandLine("--adjust does the same")))
	}
	d.Replace("scale.adjust", nil)
	d.Replace("scale.speeds", nil)
	d.Replace("scale.planned", c.machines)
	return d.Apply()
}
