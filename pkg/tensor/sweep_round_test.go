package tensor

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// rounding draws how the gradients of lanes are rounded: not at all, or to few bits.
func (c *trial) rounding(lanes int) *Rounding {
	if c.r.IntN(2) == 0 {
		return nil
	}
	r := &Rounding{Limit: []int{1, 15, 4095}[c.r.IntN(3)], Base: uint64(c.r.IntN(3)) << 32}
	for lane := range lanes {
		r.Streams = append(r.Streams, philox.New(1, philox.Round, 0, c.i, lane))
	}
	return r
}

// part returns the rounding of some of the lanes.
func (r *Rounding) part(from, to int) *Rounding {
	if r == nil {
		return nil
	}
	return &Rounding{Limit: r.Limit, Base: r.Base, Streams: r.Streams[from:to]}
}

// define returns what a lane adds to element i of the sum.
func (r *Rounding) define(q int32, lane, i int) int32 {
	if r == nil {
		return q
	}
	random := r.Streams[lane].Block(r.Base + uint64(i/4096))
	word := philox.New(0, philox.Round+1, 0, 0, 0).Uint32(uint64(random[0]%65536)+uint64(i%4096)) + random[1]
	return max(min((q+int32(word>>20))>>12, int32(r.Limit)), -int32(r.Limit))
}

// unit returns what 1 in the sum stands for, and how far off a lane may be.
func (r *Rounding) unit() (size, off float64) {
	if r == nil {
		return 1, 0.5
	}
	return 1 << RoundingBits, 1 << RoundingBits
}

// within reports whether v is a gradient, times Scale, that neither leaves int32 nor is cut.
func (r *Rounding) within(v float64) bool {
	size, _ := r.unit()
	return math.Abs(v) <= 1<<30 && (r == nil || math.Abs(v) < float64(r.Limit)*size)
}
