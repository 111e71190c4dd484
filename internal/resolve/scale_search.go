package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const (
	// coreSpeed is the operations per second that plans assume for a core: about those of one with AVX-512.
	coreSpeed = 90e9
	// mixedSpeedup is the speed that they assume for products in mixed precision, over that of float32.
	mixedSpeedup = 2
	// minGain is the factor by which a variant must beat a simpler one.
	minGain = 1.03
	// minLocalGain is that for local steps on as many machines, whose quality is less certain.
	minLocalGain = 1.25
	// muchSooner is the speed-up that is worth telling the user of, if the job takes minSuggestedSeconds.
	muchSooner, minSuggestedSeconds = 1.5, 60
	// A variant must still run on one machine: in 1.1 times the memory of the one-machine job, or in smallMemory bytes.
	smallMemory = 4 << 30
)

// planner finds the variant of a one-machine job that reaches its quality soonest on a cluster. It reads
// nothing of the machine that it runs on.
type planner struct {
	base  *Fitted
	scale job.Scale
	// switched means that the plan has given Muon to the base.
	switched bool
	// records is the fraction of the base's records that then reaches the quality; otherwise 1.
	records float64
}

// choice is a variant with its estimated time.
type choice struct {
	variant
	job, base        *Fitted
	seconds, speedup float64
	// muonSpeedup is the speed-up on one machine, if the choice switches to Muon.
	muonSpeedup float64
	// tunesWithMuon means that it does so for a pretrained model.
	tunesWithMuon bool
	// adjusted is a much faster choice that changes the named settings too; nil if there is none.
	adjusted *choice
	named    []string
}

// beats reports whether c is better than a simpler choice, or than none.
func (c choice) beats(simpler choice) bool {
	return simpler.job == nil || minGain*placement.Score(c.seconds, c.machines) < placement.Score(simpler.seconds, simpler.machines)
}

func newPlanner(base *Fitted, s job.Scale) *planner {
	return &planner{base: base, scale: s, records: 1}
}

func (p *planner) open(setting string) bool { return slices.Contains(p.scale.Adjust, setting) }

// seconds returns the time of a job on a number of the machines.
func (p *planner) seconds(c cost.Job, machines int) float64 {
	link := cost.Link{BitsPerSecond: float64(p.scale.BitsPerSecond), Latency: p.scale.Latency}
	link.IgnoreStripes = !(&draft.Draft{Spec: p.base.Spec}).Defaults().PlansStripes
	link.AsRelease09 = !(&draft.Draft{Spec: p.base.Spec}).Defaults().PlansStages
	if p.scale.Machines <= 1 { // in a cluster, even one machine fetches the records
		link = cost.Link{}
	}
	return c.Seconds(p.workers(machines), link) + c.Start(machines, link)
}

// search returns the best choice, and what the settings that the job names cost it.
func (p *planner) search() choice {
	c, free := p.best(), *p
	free.scale.Adjust = job.AdjustableSettings()
	if c.named = slices.DeleteFunc(job.AdjustableSettings(), p.open); len(c.named) > 0 && muchSooner*muonRecords*c.speedup <= float64(p.scale.Machines) {
		if adjusted := free.best(); muchSooner*adjusted.seconds <= c.seconds {
			c.adjusted = &adjusted
		}
	}
	return c
}

// best returns the best choice with the job's optimizer or with Muon.
func (p *planner) best() choice {
	one := choice{variant: variant{machines: 1}, job: p.base, seconds: p.seconds(p.base.Cost(), 1)}
	best, by, muonSpeedup := p.bestMachines(one), p, 0.0
	if muon, ok := p.withMuon(); ok {
		alone := muon.bestGrowth(variant{machines: 1, lanes: p.base.Spec.Lanes})
		if c := muon.bestMachines(alone); c.job != nil && c.beats(best) {
			best, by = c, muon
			if alone.job != nil {
				muonSpeedup = one.seconds / alone.seconds
			}
		}
	}

	best = by.withMoreLanes(best)
	best.muonSpeedup, best.tunesWithMuon = muonSpeedup, by.tunesWithMuon()
	best = p.orUnchanged(best)
	best.base, best.speedup = p.base, one.seconds/best.seconds
	return best
}

// bestMachines tries ever fewer machines, as long as so few could be better than the choice for one.
func (p *planner) bestMachines(one choice) choice {
	best := one
	for _, n := range slices.Backward(p.machineCounts()) {
		if one.job != nil && float64(n)*best.seconds <= one.seconds {
			break
		}
		for _, lanes := range p.lanes(n) {
			if c := p.bestTraffic(variant{machines: min(n, lanes), lanes: lanes}); c.job != nil && c.beats(best) {
				best = c
			}
		}
	}
	return best
}

// machineCounts returns the numbers of machines to try, in rising order: all, half of them and so on, and the powers
// of two, which divide the usual batches and lanes evenly.
func (p *planner) machineCounts() []int {
	counts := p.speedDrops()
	for n := p.scale.Machines; n > 1; n /= 2 {
		counts = append(counts, n)
	}
	if (&draft.Draft{Spec: p.base.Spec}).Defaults().PlansPowersOfTwo {
		for n := 2; n < p.scale.Machines; n *= 2 {
			counts = append(counts, n)
		}
	}

	slices.Sort(counts)
	return slices.Compact(counts)
}

// lanes returns the numbers of lanes to try on some machines: one each, four each to balance records of unequal
// length, and as many as the one-machine job has, whose lanes may fill the memory.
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

// bestTraffic returns the best choice with the machines and lanes of a variant. It has no job if there is none.
func (p *planner) bestTraffic(v variant) (best choice) {
	try := func(gradients string, local bool) {
		v.gradients, v.local = gradients, local
		if c := p.bestGrowth(v); c.job != nil && c.beats(best) && (!local || best.job == nil || minLocalGain*c.seconds < best.seconds) {
			best = c
		}
	}
	try("", false)
	if base := p.base.Spec; !base.Has("gradients") && base.Exact {
		try("int8", false)
		if suitsInt4(base) {
			try("int4", false)
		}
		if p.hasMuon() && p.suitsMuon() && v.lanes == v.machines {
			try("int4", true)
		}
	}
	return best
}

// bestGrowth doubles the batch of a variant for as long as that saves time. The two players of a GAN are tuned
// to each other, and the batch defines some losses, so those keep theirs.
func (p *planner) bestGrowth(v variant) (best choice) {
	most := maxGrowth
	if p.tunesWithMuon() {
		most = maxTuningGrowth
	}
	if !p.open("global_batch") || p.base.Spec.Net.Recipe.Kind == "gan" || draft.BatchDefinesLoss(p.base.Spec) {
		most = 1
	}
	for v.growth = 1; v.growth <= most && (v.growth == 1 || v.growth*p.base.Spec.GlobalBatch <= p.epochRecords()/4); v.growth *= 2 {
		j, ok := p.fit(v)
		if !ok {
			continue
		}
		c := choice{variant: v, job: j, seconds: p.seconds(j.Cost(), v.machines)}
		if best.job != nil && c.seconds > 1.25*best.seconds { // a little slower may precede a batch_norm without communication
			break
		}
		if c.beats(best) {
			best = c
		}
	}
	return best
}

// fit returns the job of a variant, or false if it is not valid or needs too much memory.
func (p *planner) fit(v variant) (*Fitted, bool) {
	d, ok := p.settings(v)
	if !ok {
		return nil, false
	}
	j, err := p.base.variant(d)
	return j, err == nil && j.MinMemory(v.lanes) <= max(1.1*p.base.MinMemory(p.base.Spec.Lanes), smallMemory)
}
