// Package randominput draws fixed records, to run a network without data. They choose outlier channels, so they are part of the numerics.
package randominput

import (
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// MaxLength bounds a sequence of variable length.
const MaxLength = 64

// Column converts to nn.Column.
type Column struct {
	F32     []float32
	I32     []int32
	Offsets []int
	Mask    []float32
}

// Draw returns one input of a record: ids below tokens or, if that is 0, numbers from 0 to 1.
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
