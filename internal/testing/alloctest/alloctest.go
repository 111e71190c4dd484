// Package alloctest lets tests count the allocations of a training step in steady state.
//
// Each thread of the tensor engine grows its buffers when it first runs a certain kind of task. Tasks are not pinned to
// threads, so on a busy machine that can happen many steps late. The package therefore repeats a measurement that finds
// allocations, up to six times in total. Late buffer growth disappears in a later series, but an allocation in every
// step does not. Each series calls the function once more than the requested number of runs.
package alloctest

import "testing"

// PerRun is like testing.AllocsPerRun, but returns the minimum over up to six series of runs. The number of calls to f
// varies, so no other check may depend on the state that f changes.
func PerRun(runs int, f func()) float64 {
	allocs := testing.AllocsPerRun(runs, f)
	for try := 0; try < 5 && allocs > 0; try++ {
		allocs = min(allocs, testing.AllocsPerRun(runs, f))
	}
	return allocs
}
