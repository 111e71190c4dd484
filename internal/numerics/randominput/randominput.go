// Package randominput generates fixed pseudo-random records, so that a network can be run without data. The outlier
// channels of quantized layers are chosen with these records, so changing them would change training results.
package randominput

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// MaxLength is the maximum length of a generated variable-length sequence.
const MaxLength = 64

// Column has the same fields as nn.Column, so that callers can convert it to that type.
type Column struct {
	F32     []float32
	I32     []int32
	Offsets []int
	Mask    []float32
}

// Draw generates the values of one network input for one pseudo-random record. If tokens is positive, the values are
// token ids below that number. Otherwise they are floats between 0 and 1.
func Draw(record, input int, shape []int, tokens int, variable bool) (c Column) {
	size := shapes.Size(shape)
	if variable {
		length := min(shape[0], MaxLength)
		c.Offsets = []int{0, length}
		size = length * shapes.Size(shape[1:])
	}

	draws := philox.New(0, philox.Tokens+2, 0, record, input)
	for at := range uint64(size) {
		if tokens > 0 {
			c.I32 = append(c.I32, int32(draws.Uint32(at)%uint32(tokens)))
		} else {
			c.F32 = append(c.F32, draws.Float32(at))
		}
	}
	return c
}
