package prepare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The field scale. The job is resolved as for one machine; scale_search.go compares variants of it with larger
// batches and less communication, scale_quality.go and scale_muon.go say what they need to learn as well, and
// this file turns a variant into settings. docs/guides/scaling.md states the rules.

// openSettings returns those of job.AdjustableSettings that a job does not name, or lists in scale.adjust.
func openSettings(spec *job.Spec) []string {
	named := map[string]bool{"global_batch": spec.Has("global_batch"), "lanes": spec.Has("lanes"), "epochs": spec.Has("epochs") || spec.Has("steps"),
		"lr": spec.Net.Optimizer.Fields["lr"] != nil, "warmup": spec.Net.Schedule.Fields["warmup"] != nil, "optimizer": spec.Has("optimizer")}
	return slices.DeleteFunc(job.AdjustableSettings(), func(name string) bool {
		return named[name] && (spec.Scale == nil || !slices.Contains(spec.Scale.Adjust, name))
	})
}

// withOpenSettings lists the open settings in scale.adjust, before defaults make them look named. What a
// job takes from the model that it continues counts as named, since it may be the result of a plan.
func withOpenSettings(spec *job.Spec) (*job.Spec, error) {
	open := openSettings(spec)
	if !spec.NeedsPlan() || spec.TakesStartModel() || len(open) == 0 {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	d.Replace("scale.adjust", open)
	return d.Apply()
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
	if p.open("global_batch") {
		batch = max(batch/v.lanes, 1) * v.lanes
	}
	if batch < v.lanes || batch > base.GlobalBatch*v.growth {
		return nil, false
	}
	d.Replace("global_batch", batch)
	d.Replace("lanes", v.lanes)
	if base.Has("workers.max") && base.Workers.Max > v.lanes {
		d.Replace("workers.max", v.lanes)
	}
	growth := max(float64(batch)/float64(base.GlobalBatch), 1)
	stretch, rateGrowth, lane := p.stretch(growth), growth, (batch+v.lanes-1)/v.lanes
	if v.local { // each lane updates with its own records
		stretch, rateGrowth = stretch*(1+float64(float64(v.lanes)/lanesPerStretch)), 1
	}
	steps, ok := p.setLength(d, batch, stretch)
	if growth > 1 || p.records < 1 {
		p.setOptimizer(d, rateGrowth, steps)
	}
	ok = p.setSchedule(d, growth, batch, steps) && ok && (!v.local || p.setLocalSteps(d, steps, lane))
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

// stepsPerEpoch returns the steps of an epoch with another batch.
func (p *planner) stepsPerEpoch(batch int) int {
	records := int(p.base.Train.Manifest.Records) / max(p.base.Spec.Draws, 1)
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
func (j *Job) normalizesBatch() bool { return strings.HasPrefix(j.Plan.WholeBatch(), "batch_norm") }

// planned returns the job with the settings that its field scale asks for.
func (j *Job) planned(data dataset.Manifests) (*Job, error) {
	if !j.Spec.NeedsPlan() {
		return j, nil
	}
	c := newPlanner(j, *j.Spec.Scale).search()
	d := &draft.Draft{Spec: c.job.Spec}
	if d.Has("workers.max") && d.Workers.Max > d.Lanes {
		d.Replace("workers.max", d.Lanes)
	}
	d.Replace("scale.adjust", nil)
	d.Replace("scale.planned", c.machines)
	spec, err := d.Apply()
	if err == nil {
		j, err = fit(spec, j.Root, data)
	}
	if err != nil {
		return nil, err
	}
	j.choice = &c
	return j, nil
}

// ScaleNote says what the field scale has chosen; "" if the job has none, or was planned before.
func (j *Job) ScaleNote() string {
	c, s := j.choice, j.Spec
	if c == nil || c.job == c.base {
		return ""
	}
	steps, _ := j.Length()
	epochs := float64(steps) / float64(j.StepsPerEpoch())
	digits := max(3, len(fmt.Sprintf("%.0f", epochs))) // fewer would print an exponent
	chosen := []string{fmt.Sprint("global_batch ", s.GlobalBatch), fmt.Sprint("lanes ", s.Lanes), fmt.Sprint("lr ", learningRate(s.Net.Optimizer)),
		fmt.Sprintf("%d steps (%.*g epochs)", steps, digits, epochs), fmt.Sprint("warmup ", int(number("schedule", s.Net.Schedule, "warmup"))),
		fmt.Sprintf("gradients int%d", cmp.Or(s.Net.GradientBits, 32))}
	if kind := s.Net.Optimizer.Kind; kind != c.base.Spec.Net.Optimizer.Kind {
		chosen = slices.Insert(chosen, 0, "optimizer "+kind)
	}
	if c.local {
		chosen = append(chosen, fmt.Sprint("local_steps ", localSteps))
	}
	chosen = append(chosen, changedFields(c.base.Spec.Net.Optimizer, s.Net.Optimizer, "beta1", "beta2", "ema")...)
	chosen = append(chosen, changedFields(c.base.Spec.Net.Schedule, s.Net.Schedule, "hold", "every", "gamma")...)
	if c.base.normalizesBatch() && !j.normalizesBatch() {
		chosen = append(chosen, "batch_norm over each lane")
	}
	return fmt.Sprintf("scale: on %s (scale.cores: %d, %s), an estimated %.1f times as fast as the one-machine job%s, with %s",
		machines(c.machines), s.Scale.Cores, bitrate.Rate(s.Scale.BitsPerSecond), c.speedup, c.muonNote(), strings.Join(chosen, ", "))
}

// muonNote names the part of the speed-up that needs no cluster, if there is one.
func (c *choice) muonNote() string {
	if c.muonSpeedup < minGain || c.machines == 1 {
		return ""
	}
	return fmt.Sprintf(" (%.1f by Muon alone)", c.muonSpeedup)
}

// caveat follows the speed-up of a choice that is only suggested.
func (c *choice) caveat() string {
	if c.qualityRisk() != "" {
		return ", at a risk to the quality"
	}
	return c.muonNote()
}

// changedFields returns those of some fields that a plan has changed, each with its new value.
func changedFields(old, planned nn.Node, names ...string) (changed []string) {
	for _, name := range names {
		if value := planned.Fields[name]; value != old.Fields[name] {
			changed = append(changed, fmt.Sprint(name, " ", value))
		}
	}
	return changed
}

// scaleWarnings says why a plan uses fewer machines than the job names, and which named settings hold it back.
func (j *Job) scaleWarnings() []dataset.Warning {
	c := j.choice
	if c == nil {
		return nil
	}
	s, why := j.Spec.Scale, ""
	switch most := j.Spec.Workers.Max; {
	case most < c.machines:
		return []dataset.Warning{{Field: "workers.max", Message: fmt.Sprintf("is %d, but the plan is for %s; remove it, or plan for %d", most, machines(c.machines), most)}}
	case c.adjusted != nil && s.Machines == 1:
		return nil
	case c.adjusted != nil:
		why = fmt.Sprintf("the settings that the job names limit it; with adjust: [%s] in scale, %s would be an estimated %.1f times as fast as the one-machine job%s: "+
			"repeat the command with `--machines %d --adjust`",
			strings.Join(job.AdjustableSettings(), ", "), machines(c.adjusted.machines), c.adjusted.speedup, c.adjusted.caveat(), s.Machines)
	case c.machines < s.Machines:
		steps, _ := c.base.Length()
		why = fmt.Sprintf("for more, the links (%s, latency %s) are too slow or the data are too few: the one-machine job has %d steps of %s, and a larger batch would need more epochs than it saves time",
			bitrate.Rate(s.BitsPerSecond), s.Latency, steps, count(c.base.Spec.GlobalBatch))
	default:
		return nil
	}
	return []dataset.Warning{{Field: "scale", Message: fmt.Sprintf("plans for %d of %s; %s", c.machines, machines(s.Machines), why)}}
}

func machines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return fmt.Sprint(n, " machines")
}

// SuggestScale returns a note with the value of scale that would finish the job much sooner on a cluster, or
// nil. given is the job as the user wrote it; cluster may be nil.
func (j *Job) SuggestScale(given *job.Spec, cluster *job.Scale) []string {
	if cluster == nil || j.Spec.Scale != nil {
		return nil
	}
	s := *cluster
	s.Machines, s.Latency, s.Adjust = min(s.Machines, draft.MaxLanes), job.DefaultLatency, openSettings(given)
	if given.Has("workers.max") {
		s.Machines = min(s.Machines, given.Workers.Max)
	}
	p, now := newPlanner(j, s), math.Inf(1)
	for n, c := 1, j.Cost(); n <= min(s.Machines, j.Spec.Workers.Max); n++ {
		now = min(now, p.seconds(c, n))
	}
	if now < minSuggestedSeconds {
		return nil
	}
	c, adjust := p.search(), ""
	if c.adjusted != nil {
		c, adjust = *c.adjusted, ", adjust: ["+strings.Join(c.named, ", ")+"]"
	}
	if now < muchSooner*c.seconds {
		return nil
	}
	effect := "changes the result"
	if c.qualityRisk() != "" {
		effect += " and may lose quality"
	}
	return []string{fmt.Sprintf("this cluster would finish an estimated %.1f times sooner with --set 'scale={machines: %d, network: %s, cores: %d%s}', which %s",
		now/c.seconds, c.machines, bitrate.Rate(s.BitsPerSecond), s.Cores, adjust, effect)}
}
