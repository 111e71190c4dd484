// Package cores finds out how much faster a step of a job gets with more cores, also with more than the machine has.
//
// # Method
//
// The engine divides every operation of a real step for the given number of threads, but one thread runs the
// parts, and times each. That trace is replayed on a model of a server, by the rules of the real thread pool. The
// model knows how long a cache line takes between cores, how long a sleeping thread takes to wake, and the
// memory bandwidth of a core. Counts that the machine has are also measured.
//
// # Limits
//
// Parts take as long as on this machine, whose one thread has the shared cache to itself. Memory of another socket is
// no slower, and clock rates do not drop. Reading the data and the all-reduce are left out.
package cores

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// MaxCores is the largest count that can be simulated.
const MaxCores = 256

// Result describes a step on a number of cores. Speed-ups are over one core.
type Result struct {
	Cores            int     `json:"cores"`
	SimulatedSpeedup float64 `json:"simulated_speedup"`
	SimulatedSeconds float64 `json:"simulated_seconds"`
	// The measured values are 0 if the machine has fewer cores.
	MeasuredSpeedup float64 `json:"measured_speedup,omitempty"`
	MeasuredSeconds float64 `json:"measured_seconds,omitempty"`
	// Forks is the number of fork-joins, and Parts that of their parts. NarrowForks have parts for less than
	// three quarters of the cores.
	Forks       int `json:"forks"`
	NarrowForks int `json:"narrow_forks"`
	Parts       int `json:"parts"`
	// SerialWork is the fraction of the step's work that is not divided.
	SerialWork float64 `json:"serial_work"`
	// Lost has the fractions of all cores' time in the simulated step that do not make it faster.
	Lost Lost `json:"lost"`
	// Places are the operations in which, or before which, cores wait longest.
	Places []Place `json:"places,omitempty"`
}

// Lost divides the lost time by its cause.
type Lost struct {
	Serial    float64 `json:"serial"`    // waiting for code that is not divided
	Imbalance float64 `json:"imbalance"` // waiting for the last part: there are too few, or they differ
	Overhead  float64 `json:"overhead"`  // work that only the division adds, such as copies of a shared operand
	Sync      float64 `json:"sync"`      // starting, waking and joining threads
	Memory    float64 `json:"memory"`    // waiting for operands
}

// Place is all calls of one method of the engine by one function. Its numbers are fractions of all cores' time.
type Place struct {
	Name    string  `json:"name"`
	Serial  float64 `json:"serial"`  // lost to the serial code before the calls, and to undivided calls
	Waiting float64 `json:"waiting"` // lost within divided calls
}

// Run returns a result for each count of cores, from that many runs of the first step of a job on one worker.
// It calls begin as Step.Time does.
func Run(ctx context.Context, j *prepare.Job, counts []int, runs int, begin func(run int)) ([]Result, error) {
	s, err := Open(ctx, j)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	own := min(machine.ServeNetwork(0), runtime.NumCPU()) // with spare processors, as in a worker
	var all []*Timing
	traced, measured := map[int]*Timing{}, map[int]*Timing{}
	for _, n := range slices.Compact(slices.Sorted(slices.Values(append([]int{1}, counts...)))) {
		traced[n] = &Timing{Trace: Trace{Threads: n}}
		if all = append(all, traced[n]); max(n, slices.Min(counts)) <= own {
			measured[n] = &Timing{Trace: Trace{Threads: n}, Real: true}
			all = append(all, measured[n])
		}
	}
	if err := s.Time(ctx, all, runs, begin); err != nil {
		return nil, fmt.Errorf("time a step: %w", err)
	}
	alone := math.Inf(1)
	for _, t := range traced {
		alone = min(alone, t.Work()) // of any division, so that a slow moment of the machine flatters no count
	}
	results := make([]Result, len(counts))
	for i, n := range counts {
		if results[i] = traced[n].Simulate(alone); results[i].Forks == 0 { // it is the step of one core, timed again
			results[i] = Result{Cores: n, SimulatedSpeedup: 1, SimulatedSeconds: alone, SerialWork: 1, Lost: Lost{Serial: 1 - 1/float64(n)}}
		}
		if t := measured[n]; t != nil {
			results[i].MeasuredSeconds, results[i].MeasuredSpeedup = t.Seconds(), measured[1].Seconds()/t.Seconds()
		}
	}
	return results, nil
}

// Simulate replays the trace on the model of a server. alone is the seconds of the step on one core.
func (t *Trace) Simulate(alone float64) Result {
	m, cores, serial := server(t.Threads), float64(t.Threads), 0.0
	r := Result{Cores: t.Threads}
	r.Forks, r.NarrowForks = t.Forks()
	for i := range t.Ops {
		if serial += t.Ops[i].serial(); len(t.Ops[i].Parts) > 1 {
			r.Parts += len(t.Ops[i].Parts)
		}
	}
	unlimited := m
	unlimited.bandwidth = 0
	each := m.replay(t)
	work, ideal, synced, forked := t.Work(), sum(model{}.replay(t)), sum(unlimited.replay(t)), sum(each)
	r.SimulatedSeconds = serial + forked
	r.SimulatedSpeedup, r.SerialWork = alone/r.SimulatedSeconds, serial/work
	of := func(seconds float64) float64 { return max(seconds/r.SimulatedSeconds, 0) }
	r.Lost = Lost{Serial: of(serial - serial/cores), Imbalance: of(ideal - (work-serial)/cores), Overhead: of((work - alone) / cores),
		Sync: of(synced - ideal), Memory: of(forked - synced)}
	if t.Threads > 1 {
		r.Places = t.places(each, r.SimulatedSeconds)
	}
	return r
}

// maxPlaces is the length of Result.Places.
const maxPlaces = 10

// places returns where a step of that many seconds loses most. each has the seconds of its operations.
func (t *Trace) places(each []float64, seconds float64) []Place {
	byName, cores := map[string]Place{}, float64(t.Threads)
	for i := range t.Ops {
		op := &t.Ops[i]
		name := op.Name()
		p := byName[name]
		p.Name, p.Serial = name, p.Serial+(op.serial()-op.serial()/cores)/seconds
		if len(op.Parts) > 1 {
			p.Waiting += (each[i] - sum(op.Parts)/cores) / seconds
		}
		byName[name] = p
	}
	all := slices.SortedFunc(maps.Values(byName), func(a, b Place) int {
		return cmp.Or(cmp.Compare(b.Serial+b.Waiting, a.Serial+a.Waiting), cmp.Compare(a.Name, b.Name))
	})
	return all[:min(len(all), maxPlaces)]
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}
