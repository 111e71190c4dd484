package overlap

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// divisionSteps is the number of all-gathers that are timed, at once and in stages. The ring tries both of its algorithms in them.
const divisionSteps = 6

// division finds out whether dividing the update pays, and whether stages do. Small matrices take less time than the latency of a
// slow link, and then every rank rather computes all of them, with the same result. Every stage pays that latency again.
type division struct {
	steps  int
	over   bool
	futile bool // every rank computes all parts
	staged bool // the next all-gather goes in stages
	// times has rows of microseconds by rank, the shortest of all steps: for its part, for that and the all-gather
	// at once, and if stages are allowed for both in stages. Those of other ranks are 0 until summed.
	times []int32
}

// record notes the times of a step on a rank. If stages are allowed, they take every other step.
func (d *division) record(rank, ranks int, part, all time.Duration) {
	row := 1
	if d.staged {
		row = 2
	}
	keepShorter(&d.times[rank], part)
	keepShorter(&d.times[row*ranks+rank], all)
	d.staged = !d.staged && len(d.times) > 2*ranks
	d.steps++
}

// keepShorter lowers some microseconds, of which 0 means none yet.
func keepShorter(us *int32, took time.Duration) {
	if now := int32(min(took.Microseconds(), math.MaxInt32)); *us == 0 || now < *us {
		*us = now
	}
}

// decide chooses, from the times of all ranks, the way in which the slowest has finished first.
func (d *division) decide(ranks int) {
	alone := int64(0)
	for _, us := range d.times[:ranks] {
		alone += int64(us)
	}
	atOnce, staged := slices.Max(d.times[ranks:2*ranks]), slices.Max(d.times[len(d.times)-ranks:])
	d.over = true
	d.staged = staged < atOnce
	d.futile = int64(min(staged, atOnce)) > alone
}

// AllowStages lets the all-gather of an update overlap with its computation, where that proves faster. Either no rank
// calls it, or all do before the first step. Ranks of release 0.9 cannot.
func (p *Pipeline) AllowStages() { p.division.times = make([]int32, 3*p.ring.Size()) }

// Division returns the number of parts into which the ranks divide the update of this step, and the part of this rank.
func (p *Pipeline) Division() (own, parts int) {
	if p == nil || p.division.futile {
		return 0, 1
	}
	return p.ring.Rank(), p.ring.Size()
}

// gather is the all-gather of an update. Each stage has an equal slice of every rank's part, and starts when this rank's slice is final:
//
//	rank   |- matrix 0 -|- matrix 1 -|- matrix 2 -|
//	ring                |- 0 -|- 1 -| |- 2 -|- 3 -|- 4 -|
type gather struct {
	parts          [][]int32
	began          time.Duration
	stages, queued int
	// These belong to the goroutine that runs the ring.
	done   int
	slices [][]int32
}

// BeginGather is called after Wait, before this rank computes its part of an update.
func (p *Pipeline) BeginGather(parts [][]int32) {
	words := 0
	for _, part := range parts {
		words += len(part)
	}
	p.gather = gather{parts: parts, began: p.times.Now(), stages: 1, slices: p.gather.slices}
	if p.division.staged { // also if this rank is near its neighbor, because others may not be
		p.gather.stages = cost.GatherStages(float64(4 * words))
	}
}

// Computed hands the stages to the ring that lie within the first words of this rank's part, and returns at once.
// It does nothing unless it comes between BeginGather and Gather.
func (p *Pipeline) Computed(words int) {
	g := &p.gather
	for g.queued+1 < g.stages && len(g.parts[p.ring.Rank()])*(g.queued+1)/g.stages <= words {
		g.queued++
		p.queue <- stage
	}
}

// Gather returns when the parts of the other ranks are filled in. All of this rank's part must be final.
func (p *Pipeline) Gather() error {
	took := p.times.Now() - p.gather.began
	p.Computed(math.MaxInt)
	if err := p.await(lastStage); err != nil {
		return err
	}
	if !p.division.over {
		p.division.record(p.ring.Rank(), p.ring.Size(), took, p.times.Now()-p.gather.began)
	}
	return nil
}

func (p *Pipeline) gatherStage(ctx context.Context) error {
	g := &p.gather
	for rank, part := range g.parts {
		g.slices[rank] = part[len(part)*g.done/g.stages : len(part)*(g.done+1)/g.stages]
	}
	g.done++
	if err := p.ring.Gather(ctx, g.slices); err != nil {
		return p.failed(fmt.Errorf("gather the updates: %w", err))
	}
	return nil
}

// reviewDivision decides, once enough steps are timed, how updates are divided. All ranks decide alike.
func (p *Pipeline) reviewDivision() error {
	d, ranks := &p.division, p.ring.Size()
	if ways := len(d.times)/ranks - 1; d.over || d.steps < ways*divisionSteps {
		return nil
	}
	if err := p.Share(d.times); err != nil {
		return err
	}
	d.decide(ranks)
	return nil
}
