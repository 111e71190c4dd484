package worker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/balance"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file balances the load when records differ in length, as texts do.
//
// Every global batch is cut into fixed slices, called lanes. If each rank always computed the same lanes, every step
// would wait for the rank that got the longest texts. Instead, the ranks divide the lanes anew in every step. The
// division depends on each lane's token count, which every rank reads for itself, and on the speeds of the ranks, which
// they all-gather periodically. A lane's result does not depend on which rank computes it, so the trained model stays
// the same.
//
// Evaluations keep the lanes that the leader assigned, because each lane accumulates its results over all evaluation
// steps.
//
// To count the tokens of all lanes, a rank needs all shards. If any rank's cache is too small for them, the lanes stay
// fixed.

const (
	// speedInterval is the approximate time between two exchanges of the ranks' speeds, unless a single step takes
	// longer.
	speedInterval = 10 * time.Second
	// spareFactor limits load balancing: a rank computes at most spareFactor times the number of lanes (slices of the
	// batch) that the leader assigned to it. Ranks take on additional lanes only if the buffers for them need almost no
	// memory.
	spareFactor = 2
	// maxSpareBytes is the amount of memory that is considered negligible. If the buffers for all lanes of a job need
	// no more than this, every rank allocates them.
	maxSpareBytes = 8 << 20
)

// movable gives access to the training data of a job whose lanes (slices of the global batch) may be reassigned among
// the ranks in every step.
type movable struct {
	// spare is true if the trainer has buffers for all lanes of the job, so that a rank can take on additional lanes.
	// Otherwise ranks can only swap lanes.
	spare bool
	// tooLarge is true if the job's shards do not fit into this worker's cache.
	tooLarge bool
	// open returns a loader of training batches that starts at the given position. In each step, the loader passes the
	// token count of every lane (slice of the global batch) to the callback, and loads the lanes that the callback
	// returns. The integer argument is the maximum number of lanes per step.
	open func(ctx context.Context, choose func(tokens []float64) []int, room int, from position) batches
	// tokens returns the token count of each lane in the given step.
	tokens func(at position) ([]float64, error)
}

// meanTokens returns the mean number of tokens per training record. It returns 0 if the cost of a record does not
// depend on its token count.
func meanTokens(j *prepare.Job) (mean float64) {
	m := j.Train.Manifest
	if j.FeatureCache() > 0 || slices.ContainsFunc(m.Input.Features, func(f shard.Feature) bool { return len(f.Shape) == 3 }) {
		return 0 // With cached features or with images, the token count does not determine the cost.
	}
	for _, p := range m.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			mean += float64(p.Total) / float64(m.Records)
		}
	}
	return mean
}

// sharedLaneTokens returns the mean number of tokens in a lane that belong to the job's shared prefix.
func sharedLaneTokens(j *prepare.Job) float64 {
	return j.Plan.Cost(nil).SharedTokens(j.Spec) * float64(j.Spec.GlobalBatch) / float64(j.Spec.Lanes)
}

// ownTokens subtracts the shared tokens from the token count of each of a step's lanes, in place, and returns the counts.
// Every rank computes the prefix once whichever lanes it has, so only the other tokens make a lane long.
func ownTokens(tokens []float64, shared float64) []float64 {
	for i, n := range tokens {
		tokens[i] = max(n-shared, min(n, 1))
	}
	return tokens
}

// balancesLanes reports whether the job's lanes (slices of the global batch) are reassigned among the ranks in every step to
// balance the load. That requires records of varying length, and is impossible in three cases. With local steps, each
// lane has its own state. Without exact arithmetic, the result depends on which lanes a rank sums. And if the client
// streams the batches, each rank reads only its own lanes.
func balancesLanes(j *prepare.Job) bool {
	return meanTokens(j) > 0 && j.Spec.Exact && j.Plan.LocalSteps() == 0 && j.Spec.FeedSteps == 0
}

// spare reports whether the job balances its load in every step, and a rank can compute additional lanes (slices of the
// global batch) with negligible extra memory.
func spare(j *prepare.Job) bool {
	return balancesLanes(j) && j.Plan.WholeBatch() == "" && j.Plan.Memory(0, j.Spec.Lanes)-j.Plan.Memory(0, 0) <= maxSpareBytes
}

// laneCapacity returns the number of lanes (slices of the global batch) for which a rank's trainer allocates buffers, given
// the number of lanes that the rank was assigned.
func laneCapacity(j *prepare.Job, own int) int {
	if spare(j) {
		return j.Spec.Lanes
	}
	return own
}

// work estimates the cost of computing batch b. The unit is one record of mean length.
func (t *task) work(b *nn.Batch) float64 {
	if t.meanTokens == 0 {
		return float64(b.Len())
	}
	tokens := 0
	for _, c := range b.Inputs {
		if c.Offsets != nil {
			tokens += c.Offsets[b.Len()]
		}
	}
	return float64(tokens) / t.meanTokens
}

// balancer loads a rank's training batches for a job that balances its load. In each step, it selects the lanes (slices
// of the global batch) that this rank must compute.
type balancer struct {
	// The embedded loader reads the batches for the selected lanes. It is nil until the ranks have first exchanged
	// their speeds.
	batches
	g *generation
	// divider computes which lanes the other ranks have in each step, so that this rank can verify their work. It is
	// nil if the lanes stay fixed. The batch loader does not share it, but has a Divider of its own.
	divider *balance.Divider

	// The ranks exchange their speeds at intervals. The field "steps" is the length of the current interval in training
	// steps, and "left" is the number of steps that remain in it.
	steps, left int
	// exchangedAt is the time of the last exchange of speeds, or zero before the first.
	exchangedAt time.Time
	// exchanged holds this rank's totals of trained records and compute time when the ranks last exchanged their
	// speeds.
	exchanged effort
}

// before is called before each training step, and rebalances the work among the ranks. From time to time it all-gathers
// the speeds of the ranks, and restarts the batch loader with a new division of the work.
//
// The interval between these exchanges starts at one step and at most doubles each time, because the speed of a newly
// joined worker is unknown at first.
func (b *balancer) before(ctx context.Context) error {
	b.left--
	if b.left > 0 {
		return nil
	}
	g, now, wanted := b.g, time.Now(), 1
	if !b.exchangedAt.IsZero() {
		wanted = int(min(float64(b.steps)*float64(speedInterval)/float64(max(now.Sub(b.exchangedAt), 1)), float64(2*b.steps)))
	}
	total := g.effort()
	g.task.recent = g.task.recent.halved().plus(total.minus(b.exchanged))
	b.exchangedAt, b.exchanged = now, total
	var tooLarge uint64
	if g.task.movable.tooLarge {
		tooLarge = 1
	}
	all, err := g.allGather(ctx, math.Float64bits(g.task.recent.speed()), uint64(wanted), tooLarge)
	if err != nil {
		return err
	}
	// Give up load balancing if any rank's cache cannot hold all shards. The ranks discover this in their first
	// exchange, and do not exchange speeds again.
	if slices.Contains(all[2], 1) {
		b.left = math.MaxInt
		b.batches, err = g.task.train(ctx, g.lanes(), g.replica.at)
		return err
	}
	// Use the shortest interval that any rank proposed, so that all ranks exchange their speeds at the same step.
	b.steps = max(int(slices.Min(all[1])), 1)
	b.left = b.steps
	ranks := b.ranks(all[0])
	b.Close()
	ahead := balance.New(ranks)
	b.divider = balance.New(ranks)
	b.batches = g.task.movable.open(ctx, func(tokens []float64) []int { return ahead.Divide(tokens)[g.rank] }, ranks[g.rank].Room, g.replica.at)
	return nil
}

// ranks describes the ring's members for package balance. speeds holds each rank's speed as the bits of a float64. A
// rank whose speed is still unknown is assumed to have the median speed.
func (b *balancer) ranks(speeds []uint64) []balance.Rank {
	g, ranks := b.g, make([]balance.Rank, len(speeds))
	var known []float64
	for r, bits := range speeds {
		lanes := g.lanesAt(len(ranks) + r - g.rank)
		ranks[r] = balance.Rank{Lanes: lanes, Room: len(lanes)}
		if g.task.movable.spare {
			ranks[r].Room *= spareFactor
		}
		if speed := math.Float64frombits(bits); speed > 0 {
			ranks[r].Speed, known = speed, append(known, speed)
		}
	}
	median := 1.0
	slices.Sort(known)
	if len(known) > 0 {
		median = known[len(known)/2]
	}
	for r := range ranks {
		if ranks[r].Speed == 0 {
			ranks[r].Speed = median
		}
	}
	return ranks
}

// Close implements batches.
func (b *balancer) Close() {
	if b.batches != nil {
		b.batches.Close()
	}
}

// openTraining returns a loader for this rank's training batches, starting at the current step. The loader balances the
// load among the ranks if the job allows that.
func (g *generation) openTraining(ctx context.Context) (batches, error) {
	g.balancer = nil
	if g.task.movable == nil || len(g.members) == 1 || g.replica.refitSteps() > 0 {
		return g.openBatches(ctx, g.lanes())
	}
	g.balancer = &balancer{g: g, exchanged: g.effort()}
	return g.balancer, nil
}

// stepBatch returns another rank's batch for the current step. offset is that rank's distance from this rank along the
// ring.
func (g *generation) stepBatch(offset int) (*nn.Batch, error) {
	at := g.replica.at
	if g.balancer == nil || g.balancer.divider == nil {
		return g.batchAt(g.lanesAt(offset), at)
	}
	tokens, err := g.task.movable.tokens(at)
	if err != nil {
		return nil, err
	}
	return g.task.batch(g.balancer.divider.Divide(tokens)[(g.rank+offset)%len(g.members)], at)
}
