package heldout

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

var levels = []float64{0.1, 0.5, 0.9}

// calibrated returns the calibration of a network that predicts q for each of four steps, in series of
// very different sizes, and the fractions of new values below and above its intervals, by step.
func calibrated(records int, q []float32, draw func(r *rand.Rand, step int) float64) (c *Intervals, below, above [4]float64) {
	s := &numbers{intervals: true, observer: &Observer{}, Output: &Output{Size: 4, Columns: 1, Scaled: 1, ModelOutput: nn.ModelOutput{Quantiles: levels}}}
	random, accumulator := rand.New(rand.NewPCG(1, 1)), s.newSplitStats(&shard.Manifest{Records: int64(records)})
	for i := range records {
		b := &nn.Batch{Rows: []int{0, 1}, Records: []int64{int64(i)}, Targets: make([]nn.Column, 1), Scaling: []float32{float32(1 + i%2*9999), 0}}
		for step := range 4 {
			b.Targets[0].F32 = append(b.Targets[0].F32, float32(draw(random, step)))
		}
		accumulator.add(b, 0, slices.Repeat(q, 4))
	}
	c = s.calibrate([]*splitStats{accumulator})
	const n = 10_000
	for step := range 4 {
		bounds := []float64{float64(q[0]), float64(q[1]), float64(q[2])}
		c.Apply(bounds, levels, step, Scale{Unit: 1})
		for range n {
			if y := draw(random, step); y < bounds[0] {
				below[step] += 1.0 / n
			} else if y > bounds[2] {
				above[step] += 1.0 / n
			}
		}
	}
	return c, below, above
}

func TestEachStepGetsItsCoverage(t *testing.T) {
	c, below, above := calibrated(4000, []float32{-1, 0, 1}, func(r *rand.Rand, step int) float64 { return r.NormFloat64() * []float64{1, 2, 3, 3}[step] })
	for step := range 4 {
		if math.Abs(below[step]+above[step]-0.2) > 0.03 || c.Zeros || c.Uncalibrated > 0.5 {
			t.Errorf("step %d: %.3f below and %.3f above the interval of %+v", step+1, below[step], above[step], c)
		}
	}
}

// No value falls below an interval that begins at 0. Its upper end must still be the quantile 0.9.
func TestIntermittentDemand(t *testing.T) {
	c, below, above := calibrated(4000, []float32{0.01, 0.02, 0.5}, func(r *rand.Rand, _ int) float64 {
		if r.Float64() < 0.7 {
			return 0
		}
		return r.ExpFloat64()
	})
	for step := range 4 {
		if below[step] > 0 || math.Abs(above[step]-0.1) > 0.02 || math.Abs(c.Calibrated-0.9) > 0.01 {
			t.Errorf("step %d: %.3f below and %.3f above the interval of %+v", step+1, below[step], above[step], c)
		}
	}
}

func TestFactorsAreBounded(t *testing.T) {
	for _, c := range []struct {
		q     []float32
		value float64
		want  float64
	}{{[]float32{1, 2, 3}, 2, minFactor}, {[]float32{2, 2, 2}, 5, 8}, {[]float32{1, float32(math.NaN()), 3}, 5, -1}} {
		got, _, _ := calibrated(1, c.q, func(*rand.Rand, int) float64 { return c.value })
		if _, err := json.Marshal(got); err != nil || c.want > 0 && got.Factors[0] != c.want {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
	if got, _, _ := calibrated(3, []float32{1, 2, 3}, func(*rand.Rand, int) float64 { return math.NaN() }); got != nil {
		t.Errorf("without any value: %+v", got)
	}
}
