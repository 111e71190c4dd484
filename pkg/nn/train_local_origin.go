package nn

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// origin is all that the lanes start a round from.
type origin struct {
	floats [][]float32 // the trained parameters, the buffers, and meanState.shared
	ints   [][]int32   // the number of updates, and the exponents
}

func (o *origin) weights() []float32 { return o.floats[0] }

func (o *origin) updates() int { return int(o.ints[0][0]) }

// allocate returns zeros of the same sizes.
func (o *origin) allocate(mem *tensor.Arena) (other origin) {
	for _, x := range o.floats {
		other.floats = append(other.floats, mem.Float32(len(x)))
	}
	for _, x := range o.ints {
		other.ints = append(other.ints, make([]int32, len(x)))
	}
	return other
}

func (o *origin) set(eng *tensor.Engine, from *origin) {
	for i, x := range from.floats {
		eng.Copy(o.floats[i], x)
	}
	for i, x := range from.ints {
		copy(o.ints[i], x)
	}
}

// idleRows finds the rows of sparse tables that a lane has not looked up in its round. If its optimizer has
// restarted, only weight decay moves them. That is undone, so that they need not travel.
type idleRows []idleTable

type idleTable struct {
	number int
	param  *graph.Param
	used   []bool // per row
}

// newIdleRows returns no tables unless optimizers restart.
func newIdleRows(p *graph.Plan) (tables idleRows) {
	for _, j := range p.Order {
		if prm := &p.Params[j]; prm.Sparse() && p.Local.Restart {
			tables = append(tables, idleTable{j, prm, make([]bool, prm.Shape[0])})
		}
	}
	return tables
}

func (r idleRows) reset() {
	for _, t := range r {
		clear(t.used)
	}
}

// note marks the rows of a step's gradient.
func (r idleRows) note(gradient []tensor.Grad) {
	for _, t := range r {
		for _, row := range gradient[t.number].Rows {
			t.used[row] = true
		}
	}
}

// restore returns the idle rows to the start of the round.
func (r idleRows) restore(weights, start []float32) {
	for _, t := range r {
		columns := t.param.Columns()
		for row, used := range t.used {
			if at := t.param.Offset + row*columns; !used {
				copy(weights[at:][:columns], start[at:])
			}
		}
	}
}
