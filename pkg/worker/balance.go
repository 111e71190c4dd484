package worker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/balance"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Texts differ in length, so with fixed lanes every step would wait for the rank with the longest
// ones. Instead the ranks divide the lanes anew in every step, by their tokens, which each rank reads
// for itself, and by the speeds of the ranks, which they all-gather from time to time. What is computed
// for a lane does not depend on the rank, so the result stays the same.
//
// Evaluations keep the lanes of the generation: they sum over all their steps within a lane.
//
// Reading the tokens of all lanes takes all shards. If a rank's cache cannot hold them, lanes stay fixed.

const (
	// speedInterval is about the time between two exchanges of speeds, unless a step takes longer.
	speedInterval = 10 * time.Second
	// spareFactor is how many times its own number of lanes a rank may take, if lanes need no memory.
	spareFactor = 2
	// maxSpareBytes is the memory for all lanes of a job that still counts as none.
	maxSpareBytes = 8 << 20
)

// movable is the training data of a job whose lanes may move in every step.
type movable struct {
	// spare means that the learner has room for all lanes. Otherwise ranks only swap lanes.
	spare bool
	// tooLarge means that the shards of the job exceed this worker's cache.
	tooLarge bool
	// open is task.train for the lanes, at most room, that choose picks by the tokens of all lanes.
	open func(ctx context.Context, choose func(tokens []float64) []int, room int, from position) batches
	// tokens returns the tokens of all lanes in a step.
	tokens func(at position) ([]float64, error)
}

// meanTokens returns the mean number of tokens in a record if they determine its work, and otherwise 0.
func meanTokens(j *prepare.Job) (mean float64) {
	m := j.Train.Manifest
	if j.FeatureCache() > 0 || slices.ContainsFunc(m.Input.Features, func(f shard.Feature) bool { return len(f.Shape) == 3 }) {
		return 0 // cached features, or images
	}
	for _, p := range m.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			mean += float64(p.Total) / float64(m.Records)
		}
	}
	return mean
}

// moves reports whether the lanes of a job move in every step. With local steps a lane has a state,
// and in fast arithmetic the result depends on which lanes a rank sums. Of a fed batch, a rank reads only its own lanes.
func moves(j *prepare.Job) bool {
	return meanTokens(j) > 0 && j.Spec.Exact && j.Plan.LocalSteps() == 0 && j.Spec.FeedSteps == 0
}

// spare reports whether the lanes of a job move, and a rank can take more without more memory.
func spare(j *prepare.Job) bool {
	return moves(j) && j.Plan.WholeBatch() == "" && j.Plan.Memory(0, j.Spec.Lanes)-j.Plan.Memory(0, 0) <= maxSpareBytes
}

// laneRoom returns the number of lanes to allocate the trainer of a rank for.
func laneRoom(j *prepare.Job, own int) int {
	if spare(j) {
		return j.Spec.Lanes
	}
	return own
}

// work returns the size of a batch, in records of mean length.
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

// balancer gives a rank the batches of the lanes that fall to it in each step.
type balancer struct {
	batches // nil before the first exchange
	g       *generation
	divider *balance.Divider // for verification; the loader has its own. nil if the lanes stay fixed

	steps, left int       // between the last exchange and the next, and until the next
	exchangedAt time.Time // zero before the first
	exchanged   effort    // of the generation until then
}

// before exchanges speeds if that is due before the next step. The first exchanges of a generation
// follow each other closely, since the speed of a newcomer is unknown.
func (b *balancer) before(ctx context.Context) error {
	if b.left--; b.left > 0 {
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
	if slices.Contains(all[2], 1) { // at the first exchange, which is then the last
		b.left = math.MaxInt
		b.batches, err = g.task.train(ctx, g.lanes(), g.replica.at)
		return err
	}
	b.steps = max(int(slices.Min(all[1])), 1)
	b.left = b.steps
	ranks := b.ranks(all[0])
	b.Close()
	ahead := balance.New(ranks)
	b.divider = balance.New(ranks)
	b.batches = g.task.movable.open(ctx, func(tokens []float64) []int { return ahead.Divide(tokens)[g.rank] }, ranks[g.rank].Room, g.replica.at)
	return nil
}

// ranks describes the members, given the bits of their speeds. An unknown speed counts as the median.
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
	if slices.Sort(known); len(known) > 0 {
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

// openTraining returns the batches of this rank from the replica's position on.
func (g *generation) openTraining(ctx context.Context) (batches, error) {
	if g.balancer = nil; g.task.movable == nil || len(g.members) == 1 || g.replica.refitSteps() > 0 {
		return g.openBatches(ctx, g.lanes())
	}
	g.balancer = &balancer{g: g, exchanged: g.effort()}
	return g.balancer, nil
}

// stepBatch returns the batch that the rank some places further in the ring has in the current step.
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
