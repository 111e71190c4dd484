package prepare

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Cost returns the amounts of computation, communication and memory that the job needs, from which its running time and
// memory use are estimated. It does not read the data. The result is meant for use within this module, and may change.
func (j *Job) Cost() cost.Job {
	m := j.Train.Manifest
	net := j.Plan.Cost(meanLengths(m))
	steps, epochs := j.Length()
	records := float64(j.Train.Dealer.EpochRecords()) / float64(j.StepsPerEpoch()) // records is the mean batch size.
	cached := float64(records * net.Cached * j.uncachedFraction(len(j.Spec.Augment) == 0 && j.Spec.FeedSteps == 0 && j.Refit == nil, float64(steps)/float64(j.StepsPerEpoch())))
	forward, backward := net.BatchWithPrefix(records, cost.PrefixFraction(j.Spec))
	c := cost.Job{
		Lanes: j.Spec.Lanes, Steps: steps + j.RefitSteps(steps), LocalSteps: min(j.Plan.LocalSteps(), j.StepsPerEpoch()),
		Forward: forward + cached, Cached: cached, Prefix: net.Prefix,
		Backward: backward + float64(float64(j.Spec.Lanes)*net.PerLane),
		Update:   net.Update, Kernels: net.Kernels, Bytes: net.Bytes, Packed: net.Packed, StateBytes: net.StateBytes,
		Exchanges: net.Exchanges, ExchangeBytes: net.ExchangeBytes,
		FirstBytes: float64(min(m.Records, int64(j.Spec.Lanes)*m.Window) * m.RecordBytes()),
		Divided:    net.Divided, Indivisible: net.Indivisible, GatherBytes: net.GatherBytes,
		Memory: cost.NewMemory(j.Spec.Lanes, func(lanes int) float64 { return j.MinMemory(lanes) + j.ThreadMemory(1) }, j.ThreadMemory(2)-j.ThreadMemory(1)),
	}
	if all := net.Cached + net.Forward + net.Backward; all > 0 && c.Forward+c.Backward > 0 {
		// Compute the fractions of the work that run in int8. Only the work per record counts toward them. int8
		// products do not speed up PerLane, the fixed work for each lane (slice of the global batch).
		work := float64(records*(net.Forward+net.Backward)) + cached
		c.Int8, c.Mixed = net.Int8/all*work/(c.Forward+c.Backward), records*net.Mixed/(c.Forward+c.Backward)
		c.Int8Mixed = records * net.Int8Mixed / (c.Forward + c.Backward)
		c.FloatEvaluation = j.Spec.Net.Int8OnlyInTraining
		if c.Prefix != (cost.Prefix{}) { // A shared prefix reduces all kinds of work alike.
			left := (forward + backward) / work
			c.Int8, c.Mixed, c.Int8Mixed = c.Int8*left, c.Mixed*left, c.Int8Mixed*left
		}
	}
	if c.LocalSteps == 0 && c.Cached == 0 {
		c.LongestLane = cost.LongestLane(longestOverMean(m, net.SharedTokens(j.Spec)), m.Records, c.Lanes, records/float64(c.Lanes))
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

// Setup estimates the seconds that the job spends before its first step and after its last, on any number of machines.
// It also returns the size of the weights and the training state, which a cluster sends over its network.
func (j *Job) Setup() (seconds, bytes float64) {
	// The rates are in bytes per second. modelRate covers reading and hashing the weights and delivering the model.
	// stateRate covers writing the final checkpoint.
	const startSeconds, modelRate, stateRate = 0.3, 50e6, 250e6

	// Estimate the size of the weights in bytes. Start from the trainer's total memory, and subtract the state that
	// training updates. What remains is the frozen weights, which may have only 16 bits each, and the gradient. The
	// gradient stands in for the trainable weights, because it has the same size.
	state := j.Plan.Cost(nil).StateBytes
	weights := max(j.Plan.Memory(0, 0)-state, 0)
	// Weights that are quantized to int8 in memory take two bytes in their files, so add one byte for each.
	weights += float64(j.Plan.Int8Weights())
	return startSeconds + weights/modelRate + state/stateRate, weights + state
}

// addEvaluations adds to c the cost of evaluating the split s the given number of times.
func (j *Job) addEvaluations(c *cost.Job, s *Split, times int) {
	net := j.Plan.Cost(meanLengths(s.Manifest))
	records := float64(times) * float64(s.Manifest.Records)
	cached := float64(records * net.Cached * j.uncachedFraction(true, float64(times)))
	forward := float64(records * net.Forward)
	if net.Prefix != (cost.Prefix{}) { // Each batch of an evaluation computes the shared prefix once.
		batches := float64(times * s.Dealer.StepsPerEpoch())
		perBatch, _ := net.BatchWithPrefix(records/batches, cost.PrefixFraction(j.Spec))
		forward = float64(batches * perBatch)
	}
	c.Evaluation += forward + cached
	c.CachedEvaluation += cached
}

// uncachedFraction returns the fraction of the frozen layers' forward passes that must still be computed when their
// output is cached, averaged over the given number of passes over the data. The first pass computes all records. Later
// passes compute only the records that did not fit into the cache.
func (j *Job) uncachedFraction(cacheable bool, passes float64) float64 {
	if !cacheable || passes <= 1 || j.featureBytes() == 0 {
		return 1
	}
	missing := 1 - float64(j.FeatureCache())/float64(j.featureBytes())
	return (1 + float64((passes-1)*missing)) / passes
}

// longestOverMean returns the ratio of the longest record's token count to the mean token count. It leaves the given
// number of tokens of each record out of both. It returns 1 if the data has no text.
func longestOverMean(m *shard.Manifest, shared float64) float64 {
	var longest, total int64
	for _, p := range m.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			longest, total = longest+int64(p.Longest), total+p.Total
		}
	}
	own := float64(total) - float64(shared*float64(m.Records))
	if own <= 0 {
		return 1
	}
	return (float64(longest) - shared) * float64(m.Records) / own
}

// meanLengths returns the mean sequence length of each variable-length input, keyed by the input's name.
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
