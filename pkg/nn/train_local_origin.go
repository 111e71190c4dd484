package nn

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// origin is a snapshot of the training state. In a round of local steps (DiLoCo), every replica of the model starts
// from the same snapshot.
type origin struct {
	floats [][]float32 // the trained parameters, the running statistics, and the optimizer state
	ints   [][]int32   // the number of updates, and the exponents of the gradients' fixed-point scales
}

func (o *origin) weights() []float32 { return o.floats[0] }

func (o *origin) updates() int { return int(o.ints[0][0]) }

// allocate returns a zeroed origin whose arrays have the same sizes as those of o.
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

// idleRows tracks which rows of the sparse embedding tables a lane has not looked up during a round of local steps. If
// the optimizer restarts in every round, only weight decay changes these rows. That change is undone, so that the rows
// need not be sent to other ranks.
type idleRows []idleTable

type idleTable struct {
	number int
	param  *graph.Param
	used   []bool // used marks the rows of the table that have been looked up.
}

// newIdleRows returns a tracker for the plan's sparse embedding tables. It tracks no tables unless the optimizer
// restarts in every round.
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

// note marks the rows that have a gradient in the current step as used.
func (r idleRows) note(gradient []tensor.Grad) {
	for _, t := range r {
		for _, row := range gradient[t.number].Rows {
			t.used[row] = true
		}
	}
}

// restore resets the embedding rows that were never looked up to the weights that they had at the start of the round of
// local steps.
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
