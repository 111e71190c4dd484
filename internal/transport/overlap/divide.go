package overlap

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// divisionSteps is the number of training steps that are timed for each way to all-gather the optimizer update: all at
// once, or in stages. The ring chooses between two algorithms of its own, and this many steps let it try both.
const divisionSteps = 6

// division measures whether it pays to split the optimizer update among the ranks and all-gather the results. Updating
// small matrices can take less time than the latency of a slow link. It is then faster for every rank to compute the
// whole update, which gives the same result.
//
// division also measures whether to run the all-gather in stages. Stages overlap with the computation, but each one
// pays the link latency again.
type division struct {
	steps     int
	over      bool
	undivided bool // undivided is true if splitting the update does not pay, so that every rank computes all of it.
	// staged is true if the next all-gather of the optimizer update runs in several stages, which overlap with
	// computing the update.
	staged bool
	// times is a table of the shortest durations seen so far, in microseconds, with one column per rank. Row 0 is the
	// time to compute the rank's part of the update. Row 1 is that time plus a single all-gather. Row 2, which exists
	// only if stages are allowed, is the total with a staged all-gather. The columns of other ranks are 0 until the
	// table is all-reduced.
	times []int32
}

// record stores this rank's timings for one step: the time to compute its part of the update, and the total including
// the all-gather. If stages are allowed, steps alternate between a single and a staged all-gather.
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

// keepShorter updates a running minimum in microseconds. A stored value of 0 means that there is no measurement yet.
func keepShorter(us *int32, took time.Duration) {
	if now := int32(min(took.Microseconds(), math.MaxInt32)); *us == 0 || now < *us {
		*us = now
	}
}

// decide chooses among an unsplit update, a single all-gather and a staged all-gather. It picks the method with which
// the slowest rank finishes soonest.
func (d *division) decide(ranks int) {
	alone := int64(0)
	for _, us := range d.times[:ranks] {
		alone += int64(us)
	}
	atOnce, staged := slices.Max(d.times[ranks:2*ranks]), slices.Max(d.times[len(d.times)-ranks:])
	d.over = true
	d.staged = staged < atOnce
	d.undivided = int64(min(staged, atOnce)) > alone
}

// AllowStages lets the all-gather of an optimizer update overlap with computing the update, if that proves faster.
// Either all ranks must call it before the first step, or none.
func (p *Pipeline) AllowStages() { p.division.times = make([]int32, 3*p.ring.Size()) }

// Division returns how this step's optimizer update is split among the ranks: the index of this rank's part, and the
// number of parts.
func (p *Pipeline) Division() (own, parts int) {
	if p == nil || p.division.undivided {
		return 0, 1
	}
	return p.ring.Rank(), p.ring.Size()
}

// gather is the state of the all-gather that distributes the parts of an optimizer update. It may run in stages. Each
// stage carries an equal fraction of every rank's part, and starts as soon as this rank has computed its own fraction:
//
//	rank   |- matrix 0 -|- matrix 1 -|- matrix 2 -|
//	ring                |- 0 -|- 1 -| |- 2 -|- 3 -|- 4 -|
type gather struct {
	parts          [][]int32
	began          time.Duration
	stages, queued int
	// done counts the stages of the all-gather that have run. Only the goroutine that runs the ring operations uses
	// this field and the ones below.
	done   int
	slices [][]int32
}

// BeginGather prepares the all-gather of an optimizer update, given the buffer for each rank's part. Call it after
// Wait, and before this rank computes its own part.
func (p *Pipeline) BeginGather(parts [][]int32) {
	words := 0
	for _, part := range parts {
		words += len(part)
	}
	p.gather = gather{parts: parts, began: p.times.Now(), stages: 1, slices: p.gather.slices}
	// Use stages even if this rank communicates through shared memory and gains nothing from them. All ranks must use
	// the same stages, and others may benefit.
	if p.division.staged {
		p.gather.stages = cost.GatherStages(float64(4 * words))
	}
}

// Computed tells the pipeline how many words of this rank's part of the optimizer update are final, counting from the
// start of the part. It queues every all-gather stage whose data are now complete, and returns without waiting. It has
// an effect only between BeginGather and Gather.
func (p *Pipeline) Computed(words int) {
	g := &p.gather
	for g.queued+1 < g.stages && len(g.parts[p.ring.Rank()])*(g.queued+1)/g.stages <= words {
		g.queued++
		p.queue <- stage
	}
}

// Gather finishes the all-gather of an optimizer update, and returns when the parts of all other ranks have arrived.
// This rank must have computed its whole part.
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
		return p.failed(fmt.Errorf("the workers could not exchange their weight updates (all-gather): %w", err))
	}
	return nil
}

// reviewDivision decides whether to keep splitting optimizer updates among the ranks, once enough steps have been
// timed. The ranks exchange their timings first, so they all reach the same decision.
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
