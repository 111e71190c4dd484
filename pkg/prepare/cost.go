package prepare

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Cost describes what the job costs, for estimates of its time and memory. It reads no data. The result is
// for use within this module, and may change.
func (j *Job) Cost() cost.Job {
	m := j.Train.Manifest
	net := j.Plan.Cost(meanLengths(m))
	steps, epochs := j.Length()
	records := float64(j.Train.Dealer.EpochRecords()) / float64(j.StepsPerEpoch()) // per step
	cached := float64(records * net.Cached * j.uncached(len(j.Spec.Augment) == 0 && j.Spec.FeedSteps == 0 && j.Refit == nil, float64(steps)/float64(j.StepsPerEpoch())))
	c := cost.Job{
		Lanes: j.Spec.Lanes, Steps: steps + j.RefitSteps(steps), LocalSteps: min(j.Plan.LocalSteps(), j.StepsPerEpoch()),
		Forward: float64(records*net.Forward) + cached, Cached: cached,
		Backward: float64(records*net.Backward) + float64(float64(j.Spec.Lanes)*net.PerLane),
		Update:   net.Update, Kernels: net.Kernels, Bytes: net.Bytes, Packed: net.Packed, StateBytes: net.StateBytes,
		Exchanges: net.Exchanges, ExchangeBytes: net.ExchangeBytes,
		FirstBytes: float64(min(m.Records, int64(j.Spec.Lanes)*m.Window) * m.RecordBytes()),
		Divided:    net.Divided, Indivisible: net.Indivisible, GatherBytes: net.GatherBytes,
		Memory: cost.NewMemory(j.Spec.Lanes, func(lanes int) float64 { return j.MinMemory(lanes) + j.ThreadMemory(1) }, j.ThreadMemory(2)-j.ThreadMemory(1)),
	}
	if all := net.Cached + net.Forward + net.Backward; all > 0 && c.Forward+c.Backward > 0 {
		work := float64(records*(net.Forward+net.Backward)) + cached // what PerLane adds is never faster
		c.Int8, c.Mixed = net.Int8/all*work/(c.Forward+c.Backward), records*net.Mixed/(c.Forward+c.Backward)
		c.Int8Mixed = records * net.Int8Mixed / (c.Forward + c.Backward)
	}
	if c.LocalSteps == 0 && c.Cached == 0 {
		c.LongestLane = cost.LongestLane(longestOverMean(m), m.Records, c.Lanes, records/float64(c.Lanes))
	}
	if s := j.Spec.Scale; s != nil {
		c.Plan = cost.Plan{Machines: s.Planned, BitsPerSecond: float64(s.BitsPerSecond), Latency: s.Latency}
	}
	if each := cmp.Or(j.Validation, j.Test); each != nil {
		j.addEvaluations(&c, each, epochs)
	}
	if j.Validation != nil && j.Test != nil {
		j.addEvaluations(&c, j.Test, 1)
	}
	return c
}

// addEvaluations adds the cost of evaluating a split a number of times.
func (j *Job) addEvaluations(c *cost.Job, s *Split, times int) {
	net := j.Plan.Cost(meanLengths(s.Manifest))
	records := float64(times) * float64(s.Manifest.Records)
	cached := float64(records * net.Cached * j.uncached(true, float64(times)))
	c.Evaluation += float64(records*net.Forward) + cached
	c.CachedEvaluation += cached
}

// uncached returns the fraction of a number of passes over some records in which the frozen layers are computed.
func (j *Job) uncached(cacheable bool, passes float64) float64 {
	if !cacheable || passes <= 1 || j.featureBytes() == 0 {
		return 1
	}
	missing := 1 - float64(j.FeatureCache())/float64(j.featureBytes())
	return (1 + float64((passes-1)*missing)) / passes
}

// longestOverMean returns how many times as many tokens the longest record has as the mean one; 1 if there are no texts.
func longestOverMean(m *shard.Manifest) float64 {
	var longest, total int64
	for _, p := range m.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			longest, total = longest+int64(p.Longest), total+p.Total
		}
	}
	if total == 0 {
		return 1
	}
	return float64(longest) * float64(m.Records) / float64(total)
}

// meanLengths returns the mean number of positions of each input of variable length.
func meanLengths(m *shard.Manifest) map[string]float64 {
	lengths := map[string]float64{}
	for _, f := range m.Input.Features {
		for _, p := range m.Planes {
			if f.Variable && p.Variable && p.Name == f.Name && (p.Role == shard.RoleTokens || p.Role == shard.RoleX) {
				lengths[f.Name] = float64(p.Total) / float64(max(m.Records, 1)) * float64(f.Shape[0]) / float64(p.Count)
			}
		}
	}
	return lengths
}
