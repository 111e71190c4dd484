package overlap

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// timed is a ring that records its sums.
type timed struct {
	Ring
	times *timeline.Recorder
	busy  *atomic.Int32
}

// Timed returns the ring r, which from now on records the time and the bytes of its sums.
// During each it lowers busy by one, which tells a watchdog that the rank waits for others.
func Timed(r Ring, times *timeline.Recorder, busy *atomic.Int32) Ring { return &timed{r, times, busy} }

// SumInt32 implements Ring.
func (t *timed) SumInt32(ctx context.Context, v []int32) error {
	defer t.end(t.begin())
	return t.Ring.SumInt32(ctx, v)
}

// SumFloat32 implements Ring.
func (t *timed) SumFloat32(ctx context.Context, v []float32) error {
	defer t.end(t.begin())
	return t.Ring.SumFloat32(ctx, v)
}

// SumPackedWith implements Ring.
func (t *timed) SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error {
	defer t.end(t.begin())
	return t.Ring.SumPackedWith(ctx, v, width, exact)
}

// StartPacked implements Ring. What the next sum completes counts for that sum.
func (t *timed) StartPacked(ctx context.Context, v []int32, width int) error {
	defer t.end(t.begin())
	return t.Ring.StartPacked(ctx, v, width)
}

// Gather implements Ring.
func (t *timed) Gather(ctx context.Context, parts [][]int32) error {
	defer t.end(t.begin())
	return t.Ring.Gather(ctx, parts)
}

// begin returns the time, and the bytes that the rank has sent so far.
func (t *timed) begin() (time.Duration, int64) {
	t.busy.Add(-1)
	return t.times.Now(), t.Sent()
}

// end records a sum, given the results of begin.
func (t *timed) end(began time.Duration, before int64) {
	t.busy.Add(1)
	t.times.Summed(began, int(t.Sent()-before))
}
