package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// coreSpeed is the speed that plans assume for one CPU core, in operations per second. It is about the speed of a
	// core with AVX-512.
	coreSpeed = 90e9
	// mixedSpeedup is how many times faster than float32 the planner assumes matrix products in mixed precision to be.
	mixedSpeedup = 2
	// minGain is the speed-up that a variant needs in order to be preferred over a simpler variant.
	minGain = 1.03
	// minLocalGain is the speed-up that a plan with local SGD needs in order to be preferred over another plan for the
	// same number of machines. It is higher than the usual threshold, minGain, because local SGD makes the model's
	// quality less certain.
	minLocalGain = 1.25
	// A faster alternative is suggested to the user only if it is at least muchSooner times as fast, and the job takes
	// at least minSuggestedSeconds.
	muchSooner, minSuggestedSeconds = 1.5, 60
	// smallMemory is part of the memory limit for a job that is adapted to a cluster, which must still be able to run
	// on one machine. The job may use 1.1 times its original memory, or this many bytes if that is more.
	smallMemory = 4 << 30
	// memoryPerCore is the memory in bytes that plans assume for each core when they estimate how many records a worker
	// computes at once. A machine with less computes fewer, and waits longer for the all-reduce.
	memoryPerCore = 4 << 30
)

// planner searches for the variant of a one-machine job that reaches the same model quality in the least time on a
// cluster. Its result does not depend on the machine that it runs on.
type planner struct {
	base  *Fitted
	scale job.Scale
	// switched is true if the planner has replaced the base job's optimizer with Muon.
	switched bool
	// records is the fraction of the original training, counted in records, that is needed after the switch to Muon. It
	// is 1 without a switch.
	records float64
}

// choice is a candidate plan: a variant of the job, with its estimated training time.
type choice struct {
	variant
	job, base        *Fitted
	seconds, speedup float64
	// allowance is the factor by which seconds has been raised for the risks of the plan. 0 means 1.
	allowance float64
	// muonSpeedup is the speed-up that switching to Muon gives on a single machine. It is 0 if the plan does not
	// switch.
	muonSpeedup float64
	// tunesWithMuon is true if the plan switches a fine-tuning job to Muon.
	tunesWithMuon bool
	// droppedPrefixGain is the speed-up that the job's shared prefix gives on one machine, if the plan leaves that prefix
	// out. Otherwise it is 0.
	droppedPrefixGain float64
	// adjusted is a much faster plan that would also change settings which the user has specified. It is nil if there
	// is none.
	adjusted *choice
	named    []string
	// unplanned describes the job as it would be without its "scale" section. It is set only for the chosen plan.
	unplanned *draft.Draft
}

// beats reports whether c is sufficiently better than a simpler plan to be preferred. Any plan beats the zero value.
func (c choice) beats(simpler choice) bool {
	return simpler.job == nil || minGain*placement.Score(c.seconds, c.machines) < placement.Score(simpler.seconds, simpler.machines)
}

func newPlanner(base *Fitted, s job.Scale) *planner {
	return &planner{base: base, scale: s, records: 1}
}

func (p *planner) open(setting string) bool { return slices.Contains(p.scale.Adjust, setting) }

// seconds returns the estimated training time of a job on the given number of the cluster's machines.
func (p *planner) seconds(c cost.Job, machines int) float64 {
	link := cost.Link{Refined: true}
	if p.scale.Machines > 1 && machines > 1 { // One machine needs no network.
		link.BitsPerSecond, link.Latency = float64(p.scale.BitsPerSecond), p.scale.Latency
	}
	return c.Seconds(p.workers(machines), link) + c.Start(machines, link)
}

// variantSeconds returns the estimated training time of the job, or of a variant of it, on the given number of machines.
// Unlike seconds, it accounts for the size of a worker's last pass, and for the cheap quantization of LoRA's gradients.
// Use it on both sides of a comparison, because an estimate without these terms would be too favorable.
func (p *planner) variantSeconds(j *Fitted, machines int) float64 {
	c := j.Cost()
	c.FewGradients, c.LastPass = p.trainsOnlyAdapters(), p.lastPass(j, machines)
	return p.seconds(c, machines)
}

// unchanged returns the plan that runs the job as it is on the given number of machines.
func (p *planner) unchanged(machines int) choice {
	return choice{variant: variant{machines: machines}, job: p.base, base: p.base, seconds: p.variantSeconds(p.base, machines)}
}

// lastPass returns the fraction of its lanes that the busiest of the given number of machines computes in its last pass.
func (p *planner) lastPass(j *Fitted, machines int) float64 {
	cluster, lanes := p.scale, (j.Spec.Lanes+machines-1)/machines
	cluster.Planned = machines
	memory := float64(max(cluster.Cores, 1)) * memoryPerCore
	perPass := j.PlannedRows(cluster, lanes, memory) / j.PlannedRows(cluster, 1, memory)
	return float64((lanes-1)%perPass+1) / float64(lanes)
}

// search returns the best plan. If changing the settings that the user has specified would allow a much faster plan,
// the result includes that plan too, as a suggestion.
func (p *planner) search() choice {
	c, free := p.fastest(), *p
	free.scale.Adjust = job.AdjustableSettings()
	if c.named = slices.DeleteFunc(job.AdjustableSettings(), p.open); len(c.named) > 0 && muchSooner*muonRecords*c.speedup <= float64(p.scale.Machines) {
		if adjusted := free.fastest(); muchSooner*adjusted.seconds <= c.seconds {
			c.adjusted = &adjusted
		}
	}
	return c
}

// lanes returns the numbers of lanes (slices of the batch) that the planner tries for the given number of machines. The
// first candidate is one lane per machine. Four lanes per machine help to balance records of unequal length. The job's
// original number of lanes is tried too, because fewer and larger lanes may not fit in memory.
func (p *planner) lanes(machines int) []int {
	base := p.base.Spec
	if !p.open("lanes") {
		return []int{base.Lanes}
	}
	all := []int{max(machines, base.Workers.Min)}
	if p.base.Uneven && base.FeedSteps == 0 && 4*machines <= draft.MaxLanes {
		all = append(all, 4*machines)
	}
	if most := base.Lanes / machines * machines; most > slices.Max(all) {
		all = append(all, most)
	}
	return append(all, p.proportionalLanes(machines)...)
}

// traffics returns the variant with each way of sending gradients that keeps the model's quality: as they are,
// quantized, and with local steps.
func (p *planner) traffics(v variant) []variant {
	all := []variant{v}
	add := func(gradients string, local bool) {
		v.gradients, v.local = gradients, local
		all = append(all, v)
	}
	if base := p.base.Spec; !base.Has("gradients") && base.Exact {
		add("int8", false)
		if suitsInt4(base) {
			add("int4", false)
		}
		if p.hasMuon() && p.suitsMuon() && v.lanes == v.machines {
			add("int4", true)
		}
	}
	return all
}

// growths returns the factors by which a plan may enlarge the batch, in ascending order. A GAN keeps its batch size,
// because its two networks are tuned to each other. So does a job whose loss depends on the whole batch.
func (p *planner) growths() []int {
	most := maxGrowth
	if p.tunesWithMuon() {
		most = maxTuningGrowth
	}
	if !p.open("global_batch") || p.base.Spec.Net.Recipe.Kind == "gan" || draft.BatchDefinesLoss(p.base.Spec) {
		most = 1
	}

	all := []int{1}
	for growth := 2; growth <= most && growth*p.base.Spec.GlobalBatch <= p.epochRecords()/4; growth *= 2 {
		all = append(all, growth)
	}
	return all
}

// bestGrowth returns the variant with its best batch size, which it finds by doubling the batch for as long as that
// saves time.
func (p *planner) bestGrowth(v variant) (best choice) {
	for _, v.growth = range p.growths() {
		j, lanes, ok := p.fitWithSmallerLanes(v)
		if !ok {
			continue
		}
		v.lanes = lanes
		c := choice{variant: v, job: j, seconds: p.variantSeconds(j, v.machines)}
		// Keep searching after a small slowdown. Doubling the batch again may give each lane (slice of the batch)
		// enough records for batch_norm to need no communication.
		if best.job != nil && c.seconds > 1.25*best.seconds {
			break
		}
		if c.beats(best) {
			best = c
		}
	}
	return best
}

// fit applies one candidate set of cluster settings to the job, and builds its network. It returns false if the
// resulting job is not valid or needs too much memory.
func (p *planner) fit(v variant) (*Fitted, bool) {
	j, ok := p.build(v)
	return j, ok && p.fitsMemory(j)
}

// build is like fit, but does not check the memory.
func (p *planner) build(v variant) (*Fitted, bool) {
	d, ok := p.settings(v)
	if !ok {
		return nil, false
	}
	j, err := p.base.variant(d)
	return j, err == nil
}

// fitsMemory reports whether a variant of the job can still run on a machine that can run the job itself.
func (p *planner) fitsMemory(j *Fitted) bool {
	return j.MinMemory(j.Spec.Lanes) <= max(1.1*p.base.MinMemory(p.base.Spec.Lanes), smallMemory)
}

// trainsOnlyAdapters reports whether the job has a single pretrained model, and adapts it with LoRA.
func (p *planner) trainsOnlyAdapters() bool {
	models := p.base.Spec.Pretrained
	return len(models) == 1 && models[0].Mode == pretrained.LoRA
}
