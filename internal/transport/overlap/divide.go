package overlap

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// divisionSteps is the number of all-gathers that are timed. The ring tries both of its algorithms in them.
const divisionSteps = 6

// division finds out whether dividing the update pays. Small matrices take less time than the latency of a slow link,
// and then every rank rather computes all of them, with the same result.
type division struct {
	steps  int
	over   bool
	futile bool // every rank computes all parts
	// times holds microseconds by rank, the shortest of all steps: for its part, and then for that and the
	// all-gather. Those of other ranks are 0 until summed.
	times []int32
}

// record notes the times of a step on a rank.
func (d *division) record(rank, ranks int, part, all time.Duration) {
	for i, took := range [2]time.Duration{part, all} {
		if us := int32(min(took.Microseconds(), math.MaxInt32)); d.steps == 0 || us < d.times[i*ranks+rank] {
			d.times[i*ranks+rank] = us
		}
	}
	d.steps++
}

// pays reports, from the times of all ranks, whether the slowest has finished no later than one rank would with all parts.
func (d *division) pays() bool {
	ranks, alone := len(d.times)/2, int64(0)
	for _, us := range d.times[:ranks] {
		alone += int64(us)
	}
	return int64(slices.Max(d.times[ranks:])) <= alone
}

// Division returns the number of parts into which the ranks divide the update of this step, and the part of this rank.
func (p *Pipeline) Division() (own, parts int) {
	if p == nil || p.division.futile {
		return 0, 1
	}
	return p.ring.Rank(), p.ring.Size()
}

// Gather fills in the other ranks' parts of an update. took is the time in which this rank has computed its own. Gather
// runs after Wait, when the pipeline's goroutine does not use the ring.
func (p *Pipeline) Gather(parts [][]int32, took time.Duration) error {
	began := p.times.Now()
	defer p.times.Enter(p.times.Enter(timeline.Waiting))
	if err := p.ring.Gather(p.ctx, parts); err != nil {
		return p.failed(fmt.Errorf("gather the updates: %w", err))
	}
	if !p.division.over {
		p.division.record(p.ring.Rank(), p.ring.Size(), took, took+p.times.Now()-began)
	}
	return nil
}

// reviewDivision decides, once enough steps are timed, whether updates stay divided. All ranks decide alike.
func (p *Pipeline) reviewDivision() error {
	if p.division.over || p.division.steps < divisionSteps {
		return nil
	}
	if err := p.Share(p.division.times); err != nil {
		return err
	}
	p.division.over, p.division.futile = true, !p.division.pays()
	return nil
}
