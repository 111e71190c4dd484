package resolve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Scaling produces the messages that explain a job's cluster plan to the user. The zero value represents a job without
// a plan.
type Scaling struct {
	job    *Fitted
	choice *choice
}

// Warnings returns warnings about what limits the plan's speed-up, and about risks to the model's quality.
func (p Scaling) Warnings() []dataset.Warning {
	if p.choice == nil {
		return nil
	}
	return slices.Concat(p.choice.limitWarnings(p.job), p.choice.preferWarnings(p.job), p.choice.extrapolationWarnings())
}

// Note returns a line that describes how the job's settings were adapted to its cluster. It is empty if the job
// describes no cluster, was adapted earlier, or is left unchanged on one machine.
func (p Scaling) Note() string {
	c, j := p.choice, p.job
	if c == nil || c.job == c.base && c.machines == 1 && c.droppedPrefixGain == 0 {
		return ""
	}
	s := j.Spec
	steps, lastEpoch := j.Length()
	epochs := float64(steps) / float64(j.StepsPerEpoch())
	digits := max(3, len(fmt.Sprintf("%.0f", epochs))) // With fewer digits, %g would print an exponent.
	length := fmt.Sprintf("%.*g epochs", digits, epochs)
	if strings.Contains(length, ".") { // Other messages count the incomplete epoch as a whole one.
		length += fmt.Sprint(", ending within epoch ", lastEpoch)
	}
	chosen := []string{fmt.Sprint("global_batch ", s.GlobalBatch), fmt.Sprint("lanes ", s.Lanes), fmt.Sprint("lr ", learningRate(s.Net.Optimizer)),
		fmt.Sprintf("%d steps (%s)", steps, length), fmt.Sprint("warmup ", int(number("schedule", s.Net.Schedule, "warmup"))),
		fmt.Sprintf("gradients int%d", cmp.Or(s.Net.GradientBits, 32))}
	if old := c.base.Spec.GlobalBatch; old != s.GlobalBatch {
		chosen[0] += fmt.Sprintf(" (was %d)", old)
	}
	if kind := s.Net.Optimizer.Kind; kind != c.base.Spec.Net.Optimizer.Kind {
		chosen = slices.Insert(chosen, 0, "optimizer "+kind)
	}
	if c.local {
		chosen = append(chosen, fmt.Sprint("local_steps ", localSteps))
	}
	chosen = append(chosen, changedFields(c.base.Spec.Net.Optimizer, s.Net.Optimizer, "beta1", "beta2", "ema", "lr_decay")...)
	for i, old := range c.base.Spec.Net.Groups {
		if factor := s.Net.Groups[i].LRFactor; factor != old.LRFactor {
			chosen = append(chosen, fmt.Sprintf("%s.lr_factor %g (was %g)", old.Path, factor, old.LRFactor))
		}
	}
	for _, field := range changedFields(c.base.Spec.Net.Schedule, s.Net.Schedule, "hold", "every", "gamma", "patience") {
		chosen = append(chosen, "schedule."+s.Net.Schedule.Kind+"."+field)
	}
	if s.Net.EarlyStop != nil {
		for _, field := range changedFields(*c.base.Spec.Net.EarlyStop, *s.Net.EarlyStop, "patience") {
			if _, all := j.Length(); nn.Args(s.Net.EarlyStop.Fields).Int("patience") >= all {
				field += " (the job trains all epochs, and no longer stops early)"
			}
			chosen = append(chosen, "early_stop."+field)
		}
	}
	if c.base.normalizesBatch() && !j.normalizesBatch() {
		chosen = append(chosen, "batch_norm over each lane")
	}
	if c.droppedPrefixGain > 0 {
		chosen = append(chosen, fmt.Sprintf("shared_prefix false (the plan is faster without it, but on one machine the shared prompt "+
			"makes the job %.1f times as fast)", c.droppedPrefixGain))
	}
	return fmt.Sprintf("scale: on %s (scale.cores: %d, %s), an estimated %.1f times as fast as the one-machine job%s, with %s",
		machines(c.machines), s.Scale.Cores, bitrate.Rate(s.Scale.BitsPerSecond), c.compare().Speedup(), c.unevenNote()+c.muonNote()+j.earlyStopNote(), strings.Join(chosen, ", "))
}

// Comparison holds the estimated times of a job with and without its plan, on the machines that its "scale" section
// describes. Every speed-up that users see for a plan comes from it.
type Comparison struct {
	// Workers describes the machines that the plan uses, the fastest first.
	Workers []cost.Worker
	// Planned is the time of the planned job, and OneMachine is the time of the original job on the fastest machine.
	// Both are in seconds.
	Planned, OneMachine float64
}

// Speedup returns how many times as fast the planned job is.
func (c Comparison) Speedup() float64 { return c.OneMachine / c.Planned }

// Comparison returns the times behind the speed-up in Note. It returns false if Note is empty.
func (p Scaling) Comparison() (Comparison, bool) {
	if p.Note() == "" {
		return Comparison{}, false
	}
	return p.choice.compare(), true
}

func (c choice) compare() Comparison {
	setup, _ := c.base.Setup()
	workers := newPlanner(c.base, *c.base.Spec.Scale).workers(c.machines)
	return Comparison{Workers: workers, Planned: c.total(), OneMachine: setup + float64(c.speedup*c.seconds)}
}

// total returns the estimated seconds of the whole job. Loading and delivering the model takes about as long with every
// plan, so it plays no part in choosing one.
func (c choice) total() float64 {
	setup, _ := c.base.Setup()
	return setup + c.seconds
}

// Unplanned returns the job as it would be without its "scale" section, or nil if Note is empty. It also returns nil if
// the job is valid only with a plan, for example because it asks for more workers than its default lanes allow.
func (p Scaling) Unplanned() *Fitted {
	if p.Note() == "" {
		return nil
	}
	j, err := p.job.variant(p.choice.unplanned)
	if err != nil {
		return nil
	}
	return j
}

// earlyStopNote returns a caveat for time estimates if the job has early stopping, because the estimates assume that
// all steps run.
func (j *Fitted) earlyStopNote() string {
	if j.Spec.Net.EarlyStop == nil {
		return ""
	}
	return " if neither stops early"
}

// unevenNote returns a phrase that says that the speed-up is relative to the fastest machine. It is empty if the
// machines are about equally fast.
func (c *choice) unevenNote() string {
	if !survey.Uneven(c.base.Spec.Scale.Speeds) {
		return ""
	}
	return " on the fastest"
}

// muonNote returns a phrase with the part of the speed-up that comes from switching to Muon, and not from the cluster.
// It is empty if that part is negligible.
func (c *choice) muonNote() string {
	if c.muonSpeedup < minGain || c.machines == 1 {
		return ""
	}
	return fmt.Sprintf(" (%.1f by Muon alone)", c.muonSpeedup)
}

// changedFields compares the given fields of a setting, such as the optimizer, before and after the job was adapted to
// a cluster. It returns "name value" for each field that has changed.
func changedFields(old, planned nn.Node, names ...string) (changed []string) {
	for _, name := range names {
		if value := planned.Fields[name]; value != old.Fields[name] {
			changed = append(changed, fmt.Sprint(name, " ", value))
		}
	}
	return changed
}

// limitWarnings explains why a plan uses fewer machines than the job offers, or that settings specified by the user
// prevent a faster plan.
func (c *choice) limitWarnings(j *Fitted) []dataset.Warning {
	s, why := j.Spec.Scale, ""
	switch most := j.Spec.Workers.Max; {
	case most < c.machines:
		return []dataset.Warning{{Field: "workers.max", Message: fmt.Sprintf("is %d, but the plan is for %s; remove workers.max, or use %s",
			most, machines(c.machines), remedy.Set("scale.machines", most))}}
	case c.adjusted != nil && s.Machines == 1:
		return nil
	case c.adjusted != nil:
		why = fmt.Sprintf("the settings that you fixed in the job limit the speed-up; with %s, "+
			"%s would be an estimated %.1f times as fast as the one-machine job%s: %s",
			remedy.Set("scale.adjust", job.AdjustableSettings()), machines(c.adjusted.machines), c.adjusted.compare().Speedup(), c.adjusted.muonNote(), remedy.Adjust(s.Machines))
	case c.machines < s.Machines && survey.Uneven(speedsOf(*c.base.Spec.Scale)[:c.machines+1]):
		why = "the other machines are too slow to make up for the extra communication"
	case c.machines < s.Machines && c.machines != roundMachines(s.Machines):
		why = fmt.Sprintf("for more machines, the network links (%s, latency %s) are too slow %s", bitrate.Rate(s.BitsPerSecond), s.Latency, c.batchLimit())
	default:
		return nil
	}
	return []dataset.Warning{{Field: "scale", Message: fmt.Sprintf("the plan uses %d of %s; %s", c.machines, machines(s.Machines), why)}}
}

// preferWarnings reports that the job asks for more workers than its plan is for, which makes the plan's estimate untrue.
func (c *choice) preferWarnings(j *Fitted) []dataset.Warning {
	s := j.Spec
	used := min(s.Workers.Prefer, s.Workers.Max, s.Scale.Machines)
	if !s.Has("workers.prefer") || used <= c.machines {
		return nil
	}
	return []dataset.Warning{{Field: "workers.prefer", Message: fmt.Sprintf(
		"is %d, but the plan is for %s, so the job may take longer than estimated; remove workers.prefer, or plan for %d with %s",
		s.Workers.Prefer, machines(c.machines), used, remedy.Set("workers.min", used))}}
}

// batchLimit returns the part of a warning that explains why a larger batch cannot make up for a slow network.
func (c *choice) batchLimit() string {
	base, batch := c.base.Spec, c.job.Spec.GlobalBatch
	steps, _ := c.job.Length()
	if c.tunesWithMuon && !slices.Contains(c.named, "global_batch") {
		return fmt.Sprintf("at a batch of %d; fine-tuning with Muon needs at least %d steps, and allows at most %d times the original batch of %d",
			batch, minMuonTuningSteps, maxTuningGrowth, base.GlobalBatch)
	}
	if fewest := fewestSteps(base, 2*batch); steps < 2*fewest {
		return fmt.Sprintf("at a batch of %d; a plan enlarges the batch further only if at least %d steps remain, to keep the model's quality, "+
			"and doubling it would halve this plan's %d steps", batch, fewest, steps)
	}
	if slices.Contains(c.named, "global_batch") {
		return fmt.Sprintf("at the batch of %d that the job sets, and changing the batch size would gain little", batch)
	}

	steps, _ = c.base.Length()
	return fmt.Sprintf("or the dataset is too small: the one-machine job has %d steps with a batch of %d, and a larger batch would need more epochs than it saves time", steps, base.GlobalBatch)
}

func machines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return fmt.Sprint(n, " machines")
}
