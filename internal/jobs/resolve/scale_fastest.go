package resolve

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
)

// A plan is the candidate with the lowest estimated time. A faster link or a further machine then
// never gives a slower plan, because three rules hold:
//
//   - The candidates do not depend on the link, and a further machine only adds to them.
//   - The estimate of a candidate does not rise with the bandwidth.
//   - A preference for a safer candidate is a part of the estimate (see allowance), and never a threshold between two
//     plans for several machines.
//
// Building a candidate's network takes milliseconds, and there are thousands of candidates. The search therefore sorts
// them by a cheap lower bound on their time, and stops at the first one whose bound exceeds the best time so far.

const (
	// boundSlack scales the lower bounds down. The number of epochs is rounded, and a larger batch can let more layers
	// be quantized, so a built candidate may be a little faster than its arithmetic suggests.
	boundSlack = 0.9
	// imbalanceWeight is the fraction that a plan's estimate includes of the time that it would lose to an uneven
	// division of its lanes while one machine is missing.
	imbalanceWeight = 0.08
	// int8Allowance raises the estimate of a plan that quantizes its gradients. It is small, because int8 gradients have
	// not made any model in bench/results/plans.md measurably worse.
	int8Allowance = 1.01
	// unevenAllowance raises the estimate of a plan for machines of different speeds, which is less certain.
	unevenAllowance = 1.1
)

// candidate is a variant whose network has not been built yet.
type candidate struct {
	variant
	by    *planner // by holds the job with the optimizer that the candidate uses.
	bound float64  // bound is a lower bound on the estimated seconds.
}

// fastest returns the plan with the lowest estimated time.
func (p *planner) fastest() choice {
	one, best := p.unchanged(1), p.unchanged(p.requiredMachines())
	forced := best.machines > 1
	// A plan must also repay its machines, compared with leaving the job on one. That time does not depend on the link.
	improves := func(c choice) bool {
		return c.seconds < best.seconds && (forced || placement.Score(c.seconds/cmp.Or(c.allowance, 1), c.machines) < one.seconds)
	}

	for _, n := range p.nestedCounts() {
		if c := p.unchanged(n); n <= p.base.Spec.Lanes && p.isUneven(n) && improves(c) {
			best = c
		}
	}

	by := p
	for _, next := range p.candidates() {
		if next.bound >= best.seconds {
			break
		}
		if c, ok := next.estimate(); ok && improves(c) {
			best, by = c, next.by
		}
	}

	if by.switched {
		if alone := by.bestGrowth(variant{machines: 1, lanes: p.base.Spec.Lanes}); alone.job != nil {
			best.muonSpeedup = one.seconds / alone.seconds
		}
	}
	best.base, best.speedup, best.tunesWithMuon = p.base, one.seconds/best.seconds, by.tunesWithMuon()
	return best
}

// requiredMachines returns the fewest machines that a plan may use.
//
// A plan changes the model, so it must not depend on workers.prefer or workers.max. Users change those fields to move a
// job between clusters, and expect the same model. A warning reports if they contradict the plan.
func (p *planner) requiredMachines() int {
	return max(min(p.base.Spec.Workers.Min, p.scale.Machines), 1)
}

// candidates returns all variants of the job, with its own optimizer and with Muon, in ascending order of their bounds.
func (p *planner) candidates() (all []candidate) {
	planners := []*planner{p}
	if muon, ok := p.withMuon(); ok {
		planners = append(planners, muon)
	}

	for _, by := range planners {
		bound := by.lowerBound()
		for _, layout := range by.layouts() {
			for _, v := range by.traffics(layout) {
				for _, v.growth = range by.growths() {
					if batch := by.batch(v); batch >= v.lanes && (v.machines > 1 || v.gradients == "") {
						all = append(all, candidate{v, by, bound(v, batch)})
					}
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.bound, b.bound) })
	return all
}

// layouts returns the combinations of machines and lanes (slices of the batch) to try. On one machine, the only reason
// to change the job is a switch to Muon.
func (p *planner) layouts() (all []variant) {
	base := p.base.Spec
	if p.switched && p.requiredMachines() == 1 {
		all = append(all, variant{machines: 1, lanes: base.Lanes})
	}

	for _, n := range p.nestedCounts() {
		counts := p.lanes(n)
		for lanes := 2 * n; p.open("lanes") && lanes <= min(maxLanesEach*n, draft.MaxLanes); lanes += n {
			counts = append(counts, lanes)
		}
		slices.Sort(counts)
		for _, lanes := range slices.Compact(counts) {
			if lanes >= n {
				all = append(all, variant{machines: n, lanes: lanes})
			}
		}
	}
	return all
}

// nestedCounts returns the numbers of machines above one that a plan may use, in ascending order. They are all numbers up
// to 32, and then 16 numbers for each doubling. The counts for a cluster include those for every smaller cluster.
func (p *planner) nestedCounts() (counts []int) {
	least, drops := p.requiredMachines(), p.speedDrops()
	for n := max(least, 2); n <= p.scale.Machines; n++ {
		if n == least || n == roundMachines(n) || slices.Contains(drops, n) {
			counts = append(counts, n)
		}
	}
	return counts
}

// roundMachines rounds a number of machines down to its five leading bits.
func roundMachines(n int) int { return n - n%(1<<max(bits.Len(uint(n))-5, 0)) }

// estimate builds the candidate's network, and estimates its time. It returns false if the candidate is not valid.
func (c candidate) estimate() (choice, bool) {
	p, v := c.by, c.variant
	j, lanes, ok := p.fitWithSmallerLanes(v)
	if !ok || lanes > max(v.machines, p.base.Spec.Lanes) && !hasEvenLanes(j) {
		return choice{}, false
	}

	v.lanes = lanes
	factor := p.allowance(v) * p.absenceAllowance(v)
	return choice{variant: v, job: j, seconds: factor * p.variantSeconds(j, v.machines), allowance: factor}, true
}

// allowance returns the factor by which the estimate of a variant is raised for its risks. Every change to what the model
// learns costs a little, so a plan makes only the changes that save more time than that.
func (p *planner) allowance(v variant) float64 {
	factor := 1.0
	for _, changed := range []bool{p.switched, v.growth > 1, v.gradients == "int4"} {
		if changed {
			factor *= minGain
		}
	}
	if v.gradients != "" {
		factor *= int8Allowance
	}
	if v.local {
		factor *= minLocalGain
	}
	if p.isUneven(v.machines) {
		factor *= unevenAllowance
	}
	return factor
}

// absenceAllowance returns the factor by which the estimate of a variant is raised because its lanes (slices of the
// batch) cannot be divided evenly while a machine is missing. It is 1.06 for one lane on each of eight machines, and 1.01
// for four.
func (p *planner) absenceAllowance(v variant) float64 {
	left := v.machines - 1
	if left == 0 || p.isUneven(v.machines) {
		return 1
	}
	busiest, equal := (v.lanes+left-1)/left, float64(v.lanes)/float64(left)
	return 1 + float64(imbalanceWeight*(float64(busiest)/equal-1))
}

// isUneven reports whether the n fastest machines differ in speed.
func (p *planner) isUneven(n int) bool {
	return len(p.scale.Speeds) > 0 && survey.Uneven(speedsOf(p.scale)[:n])
}

// lowerBound returns a function that bounds the estimated time of a variant with the given batch size from below. That
// function scales the cost of the one-machine job, and leaves out all work that a variant might avoid.
func (p *planner) lowerBound() func(v variant, batch int) float64 {
	base, perLane := p.base.Cost(), p.base.Plan.Cost(p.base.MeanLengths).PerLane
	base.Forward -= base.Cached + base.Prefix.Forward
	base.Backward -= base.Prefix.Backward + float64(float64(base.Lanes)*perLane)
	base.Prefix, base.LongestLane, base.Exchanges, base.FirstBytes = cost.Prefix{}, 0, 0, 0
	base.Evaluation *= p.records
	base.FewGradients = p.trainsOnlyAdapters()

	return func(v variant, batch int) float64 {
		c, size := base, float64(batch)/float64(p.base.Spec.GlobalBatch)
		c.Lanes, c.Steps = v.lanes, int(float64(c.Steps)*p.variantStretch(v, batch)/size)
		c.Forward, c.Backward = c.Forward*size, float64(c.Backward*size)+float64(float64(v.lanes)*perLane)
		if width, quantized := map[string]int{"int8": 8, "int4": 4}[v.gradients]; quantized {
			c.Packed = c.Bytes / 4
			c.Bytes = c.Packed * cost.Bits(width, v.lanes) / 8
		}
		if v.local {
			c.LocalSteps, c.Divided = localSteps, 0
		}
		return boundSlack * p.allowance(v) * p.seconds(c, v.machines)
	}
}
