package overlap

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
)

// timed wraps a Ring to record the duration and traffic of each operation.
type timed struct {
	Ring
	times *timeline.Recorder
	busy  *atomic.Int32
}

// Timed wraps a ring so that it records the duration and the bytes sent of each operation. It decrements the busy
// counter while an operation runs. A watchdog that reads the counter can then see that the rank is waiting for other
// ranks and is not hung.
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

// StartPacked implements Ring. The work that is left for the next all-reduce is recorded as part of that all-reduce.
func (t *timed) StartPacked(ctx context.Context, v []int32, width int) error {
	defer t.end(t.begin())
	return t.Ring.StartPacked(ctx, v, width)
}

// Gather implements Ring.
func (t *timed) Gather(ctx context.Context, parts [][]int32) error {
	defer t.end(t.begin())
	return t.Ring.Gather(ctx, parts)
}

// begin marks the start of a ring operation. It returns the current time and the number of bytes that the rank has sent
// so far.
func (t *timed) begin() (time.Duration, int64) {
	t.busy.Add(-1)
	return t.times.Now(), t.Sent()
}

// end records a finished ring operation, given the values that begin returned.
func (t *timed) end(began time.Duration, before int64) {
	t.busy.Add(1)
	t.times.Summed(began, int(t.Sent()-before))
}
