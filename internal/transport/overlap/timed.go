package overlap

import (
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
)

// timed is a ring that records its sums.
type timed struct {
	Ring
	times *timeline.Recorder
}

// Timed returns the ring r, which from now on records the time and the bytes of its sums.
func Timed(r Ring, times *timeline.Recorder) Ring { return &timed{r, times} }

// SumInt32 implements Ring.
func (t *timed) SumInt32(ctx context.Context, v []int32) error {
	began := t.times.Now()
	defer t.summed(began, t.Sent())
	return t.Ring.SumInt32(ctx, v)
}

// SumFloat32 implements Ring.
func (t *timed) SumFloat32(ctx context.Context, v []float32) error {
	began := t.times.Now()
	defer t.summed(began, t.Sent())
	return t.Ring.SumFloat32(ctx, v)
}

// SumPackedWith implements Ring.
func (t *timed) SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error {
	began := t.times.Now()
	defer t.summed(began, t.Sent())
	return t.Ring.SumPackedWith(ctx, v, width, exact)
}

// StartPacked implements Ring. What the next sum completes counts for that sum.
func (t *timed) StartPacked(ctx context.Context, v []int32, width int) error {
	began := t.times.Now()
	defer t.summed(began, t.Sent())
	return t.Ring.StartPacked(ctx, v, width)
}

// Gather implements Ring.
func (t *timed) Gather(ctx context.Context, parts [][]int32) error {
	began := t.times.Now()
	defer t.summed(began, t.Sent())
	return t.Ring.Gather(ctx, parts)
}

// summed records a sum. The rank had sent some bytes before it.
func (t *timed) summed(began time.Duration, before int64) {
	t.times.Summed(began, int(t.Sent()-before))
}
