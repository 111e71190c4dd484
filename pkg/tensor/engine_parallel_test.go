package tensor

import (
	"slices"
	"testing"
)

// rampTasks sums i+1 copies of i in task i.
type rampTasks []float64

func (r rampTasks) Run(e *Engine, i int) {
	x := e.Scratch(i + 1)
	e.Fill(x, float32(i))
	r[i] += e.Sum(x)
}

func TestParallelRunsEveryTaskOnce(t *testing.T) {
	for _, threads := range []int{1, 3} {
		e := fullEngine(t, "", threads)
		for _, n := range []int{0, 1, 2, 700} {
			for _, work := range []int{0, 5 * e.k.workPart, 1 << 40} {
				got, want := make(rampTasks, n), make(rampTasks, n)
				for i := range want {
					want[i] = float64(i * (i + 1))
				}
				if e.Parallel(got, n, work); !slices.Equal(got, want) {
					t.Errorf("%d threads, %d tasks, work %d: got %v", threads, n, work, got)
				}
			}
		}
	}
}
