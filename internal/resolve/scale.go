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

// The field scale. The job is resolved as for one machine; scale_search.go compares variants of it with larger
// batches and less communication, scale_quality.go, scale_muon.go and scale_finetune.go say what they need to learn as
// well, and this file turns a variant into settings. docs/reference/defaults.md states the rules.

// namedSettings says which of job.AdjustableSettings a job names.
func namedSettings(spec *job.Spec) map[string]bool {
	return map[string]bool{"global_batch": spec.Has("global_batch"), "lanes": spec.Has("lanes"), "epochs": spec.Has("epochs") || spec.Has("steps"),
		"lr": spec.Net.Optimizer.Fields["lr"] != nil, "warmup": spec.Net.Schedule.Fields["warmup"] != nil, "optimizer": spec.Has("optimizer")}
}

// openSettings returns those of job.AdjustableSettings that a job does not name, or lists in scale.adjust.
func openSettings(spec *job.Spec) []string {
	named := namedSettings(spec)
	return slices.DeleteFunc(job.AdjustableSettings(), func(name string) bool {
		return named[name] && (spec.Scale == nil || !slices.Contains(spec.Scale.Adjust, name))
	})
}

func (r *resolver) adjustable(context.Context) (*job.Spec, error) { return listAdjustable(r.spec) }

// listAdjustable lists the open settings in scale.adjust, for the coordinator that plans a completed job. What a
// job takes from the model that it continues counts as named, since it may be the result of a plan.
func listAdjustable(spec *job.Spec) (*job.Spec, error) {
	open := openSettings(spec)
	if !spec.NeedsPlan() || spec.TakesStartModel() || len(open) == 0 {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	d.Replace("scale.adjust", open)
	return d.Apply()
}

// TrimAdjust leaves in scale.adjust only the settings that a completed job names. Its plan stays the same, and a setting
// that a user adds to its file is kept.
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
	// growth multiplies the batch of the one-machine job.
	growth int
	// gradients is the value of that field; "" keeps that of the one-machine job.
	gradients string
	// local adds local steps.
	local bool
}

// settings returns what changes the one-machine job into a variant, or false if its open settings do not allow that.
func (p *planner) settings(v variant) (d *draft.Draft, ok bool) {
	base := p.base.Spec
	d = &draft.Draft{Spec: base}
	batch := base.GlobalBatch * v.growth
	if p.open("global_batch") && base.FeedSteps == 0 { // a loader's batches are joined whole
		batch = max(batch/v.lanes, 1) * v.lanes
	}
	if batch < v.lanes || batch > base.GlobalBatch*v.growth {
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
	stretch, rateGrowth, lane := p.stretch(growth), growth, (batch+v.lanes-1)/v.lanes
	if v.local { // each lane updates with its own records
		stretch, rateGrowth = stretch*(1+float64(float64(v.lanes)/lanesPerStretch)), 1
	}
	steps, ok := p.setLength(d, batch, stretch)
	if growth > 1 || p.switched {
		p.setOptimizer(d, rateGrowth, steps)
	}
	ok = p.setSchedule(d, growth, batch, steps) && ok && (!v.local || p.setLocalSteps(d, steps, lane))
	if growth > 1 && d.Defaults().PlansCounters {
		ok = p.setCounters(d, batch, steps) && ok && steps >= p.fewestSteps(batch)
		ok = ok && p.followsSum(rateGrowth)
	}
	if (growth > 1 || p.switched) && d.Defaults().PlansLastEpoch {
		p.setLastEpoch(d, batch, steps)
	}
	if v.gradients != "" {
		d.Set("gradients", v.gradients)
	}
	return d, p.setNorm(d, lane) && ok
}

// setNorm lets batch_norm use the records of a lane if they are enough. It returns false if it must, and they are not.
func (p *planner) setNorm(d *draft.Draft, lane int) bool {
	base := p.base.Spec
	if !p.base.normalizesBatch() {
		if limit := base.Workers.Records; base.Start.Weights != "" && draft.TrainsBatchNorm(base) && limit == (base.GlobalBatch+base.Lanes-1)/base.Lanes {
			d.Replace("workers.records", lane) // a continued model has it for its batch_norm, not as a limit
		}
		return !draft.TrainsBatchNorm(base) || lane >= min(normRecords, base.GlobalBatch/base.Lanes)
	}
	named := slices.ContainsFunc(base.Net.Model, func(n nn.Node) bool { return n.Kind == "batch_norm" && n.Fields["over"] == "batch" })
	if !named && lane >= min(normRecords, base.GlobalBatch) {
		d.Set("workers.records", lane) // makes over: lane the default, also in a pretrained model
	}
	return true
}

// epochRecords returns the training records of an epoch. A fed job has only a sample of them, and its batches count as full.
func (p *planner) epochRecords() int {
	spec := p.base.Spec
	if spec.FeedSteps > 0 {
		return spec.FeedSteps * spec.GlobalBatch
	}
	return drawRecords(spec, p.base.Data.Train.Records)
}

// stepsPerEpoch returns the steps of an epoch with another batch.
func (p *planner) stepsPerEpoch(batch int) int {
	records := p.epochRecords()
	if p.base.Spec.DropLast {
		return max(records/batch, 1)
	}
	return (records + batch - 1) / batch
}

// setLength changes the length of the training by a factor, in records, and returns its steps.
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

// normalizesBatch reports whether the job has a batch_norm over the batch, for which workers communicate.
func (j *Fitted) normalizesBatch() bool { return strings.HasPrefix(j.Plan.WholeBatch(), "batch_norm") }

// isRecipe reports whether an adjustable setting is part of a training's recipe. A job that names all of those, as a
// PyTorch script does, leaves the plan nothing to trade. The lanes and the warm-up only follow from them.
func isRecipe(setting string) bool { return setting != "lanes" && setting != "warmup" }

// plan changes the one-machine job into the variant that its field scale asks for.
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
	c := newPlanner(j, *r.spec.Scale).search()
	r.choice = &c

	d := &draft.Draft{Spec: c.job.Spec}
	if d.Has("workers.max") && d.Workers.Max > d.Lanes {
		d.Replace("workers.max", d.Lanes)
	}
	if open := d.Scale.Adjust; slices.ContainsFunc(open, isRecipe) && len(c.named) > 0 {
		d.Note(fmt.Sprintf("scale keeps the named %s, so its plan for %s may differ; %s lets it change all",
			strings.Join(c.named, ", "), strings.Join(open, ", "), remedy.Set("scale.adjust", c.named)))
	}
	d.Replace("scale.adjust", nil)
	d.Replace("scale.speeds", nil)
	d.Replace("scale.planned", c.machines)
	return d.Apply()
}
